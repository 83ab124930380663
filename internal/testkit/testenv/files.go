package testenv

import (
	"io/fs"
	"os"
	"slices"
	"strings"
)

// VisibleFiles is like [os.DirFS], except that [fs.WalkDir] and [fs.Glob] skip hidden files and folders, as the go
// command does. Tests that search the repository use it, because a hidden folder may hold a cache or another worktree.
func VisibleFiles(dir string) fs.FS { return visibleFiles{os.DirFS(dir)} }

type visibleFiles struct{ fs.FS }

func (v visibleFiles) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(v.FS, name)
	isHidden := func(entry fs.DirEntry) bool { return strings.HasPrefix(entry.Name(), ".") }
	return slices.DeleteFunc(entries, isHidden), err
}
