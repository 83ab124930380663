package api

import (
	"go/ast"
	"go/build"
	"go/doc"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

const repository = "../.."

// notPublic matches the folders whose API may change at any time.
var notPublic = regexp.MustCompile(`^(tests|examples|core/engine|\..+)$|(^|/)internal$`)

func TestExportedAPIIsUnchanged(t *testing.T) {
	var lines []string
	err := fs.WalkDir(os.DirFS(repository), ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		if notPublic.MatchString(dir) {
			return fs.SkipDir
		}
		for _, declaration := range exportedIn(t, filepath.Join(repository, dir)) {
			lines = append(lines, path.Join("redlatch", dir)+": "+declaration)
		}
		return nil
	})
	want.NoError(t, err)
	want.Golden(t, "testdata/api.txt", lines)
}

// exportedIn returns one line for each exported name of the package in dir, as it is on Linux.
func exportedIn(t *testing.T, dir string) (lines []string) {
	linux := build.Default
	linux.GOOS = "linux"
	sources, err := linux.ImportDir(dir, 0)
	if len(sources.GoFiles) == 0 || sources.IsCommand() {
		return nil
	}
	want.NoError(t, err)

	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range sources.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(dir, name), nil, 0)
		want.NoError(t, err)
		files = append(files, file)
	}
	pkg, err := doc.NewFromFiles(positions, files, dir) // which drops what is not exported
	want.NoError(t, err)

	lines = slices.Concat(describeValues(pkg.Consts, pkg.Vars), describeFuncs(pkg.Funcs))
	for _, typ := range pkg.Types {
		lines = slices.Concat(lines, describeType(typ.Decl.Specs[0].(*ast.TypeSpec)),
			describeValues(typ.Consts, typ.Vars), describeFuncs(typ.Funcs), describeFuncs(typ.Methods))
	}
	return lines
}

func describeValues(constants, variables []*doc.Value) (lines []string) {
	for _, group := range slices.Concat(constants, variables) {
		for _, spec := range group.Decl.Specs {
			spec := spec.(*ast.ValueSpec)
			for i, name := range spec.Names {
				line := group.Decl.Tok.String() + " " + name.Name
				if spec.Type != nil {
					line += " " + types.ExprString(spec.Type)
				}
				if group.Decl.Tok == token.CONST && i < len(spec.Values) {
					line += " = " + types.ExprString(spec.Values[i])
				}
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func describeFuncs(funcs []*doc.Func) (lines []string) {
	for _, f := range funcs {
		name := f.Name
		if f.Recv != "" {
			name = "(" + f.Recv + ") " + name
		}
		lines = append(lines, "func "+name+strings.TrimPrefix(types.ExprString(f.Decl.Type), "func"))
	}
	return lines
}

func describeType(spec *ast.TypeSpec) []string {
	prefix := "type " + spec.Name.Name
	switch typ := spec.Type.(type) {
	case *ast.StructType:
		return describeMembers(prefix+" struct", typ.Fields)
	case *ast.InterfaceType:
		return describeMembers(prefix+" interface", typ.Methods)
	}
	if spec.Assign.IsValid() {
		prefix += " ="
	}
	return []string{prefix + " " + types.ExprString(spec.Type)}
}

func describeMembers(prefix string, members *ast.FieldList) []string {
	lines := []string{prefix}
	for _, member := range members.List {
		if len(member.Names) == 0 {
			lines = append(lines, prefix+", embeds "+types.ExprString(member.Type))
		}
		for _, name := range member.Names {
			lines = append(lines, prefix+", "+name.Name+" "+types.ExprString(member.Type))
		}
	}
	return lines
}
