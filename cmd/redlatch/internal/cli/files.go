package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"

	"golang.org/x/sync/singleflight"
)

// A fileReader reads the text files that the user has named. It is safe for concurrent use.
type fileReader struct {
	reads singleflight.Group // so that a file which blocks holds up only one goroutine
	pipes sync.Map           // the text of each file that can be read only once, by path
}

// read returns the text of a file, or ctx's error if that ends first. A read that blocks cannot be interrupted, so it
// goes on until the file is ready or the program exits.
func (r *fileReader) read(ctx context.Context, path string) (string, error) {
	select {
	case result := <-r.reads.DoChan(path, func() (any, error) { return r.readBlocking(path) }):
		return result.Val.(string), result.Err
	case <-ctx.Done():
		return "", fmt.Errorf("read %s: %w", path, ctx.Err())
	}
}

const byteOrderMark = "\ufeff"

// lineBreaks turns every kind of line break into "\n". If files have been concatenated, a byte order mark also begins a
// new line.
var lineBreaks = strings.NewReplacer(
	"\r\n"+byteOrderMark, "\n", "\n"+byteOrderMark, "\n", "\r\n", "\n", "\r", "\n", byteOrderMark, "\n")

func (r *fileReader) readBlocking(path string) (string, error) {
	if text, wasRead := r.pipes.Load(path); wasRead {
		return text.(string), nil
	}

	info, err := os.Stat(path) // before the read, after which a writer may remove its pipe
	isPipe := err == nil && !info.Mode().IsRegular()

	content, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	text := lineBreaks.Replace(strings.TrimPrefix(string(content), byteOrderMark))
	if strings.Contains(text, "\x00") {
		return "", fmt.Errorf("%s contains NUL bytes, as UTF-16 and binary formats do; save it as UTF-8 text, "+
			"or if it is a certificate or a key, as PEM", path)
	}
	if isPipe {
		r.pipes.Store(path, text)
	}
	return text, nil
}
