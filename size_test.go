package redlatch_test

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The engine stays small enough to be read: what is new pays for its lines.
func TestEngineIsSmall(t *testing.T) {
	const mostFields, mostMethods = 15, 25
	lines, methods := map[string]int{}, map[string]int{}
	for _, dir := range []string{"engine", "quorum", "cluster", "script", "script/lua"} {
		names, _ := filepath.Glob(filepath.Join("internal", dir, "*.*"))
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			lines[filepath.Ext(name)] += bytes.Count(text, []byte("\n"))
			if filepath.Ext(name) != ".go" {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, text, 0)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				switch node := node.(type) {
				case *ast.TypeSpec:
					if s, is := node.Type.(*ast.StructType); is && s.Fields.NumFields() > mostFields {
						t.Errorf("%s.%s has %d fields, want %d at most", dir, node.Name, s.Fields.NumFields(), mostFields)
					}
				case *ast.FuncDecl:
					if node.Recv != nil {
						receiver := node.Recv.List[0].Type
						methods[dir+"."+strings.TrimPrefix(string(text[receiver.Pos()-1:receiver.End()-1]), "*")]++
					}
				}
			}
		}
	}
	for name, n := range methods {
		if n > mostMethods {
			t.Errorf("%s has %d methods, want %d at most", name, n, mostMethods)
		}
	}
	for kind, most := range map[string]int{".go": 5500, ".lua": 450} {
		if n := lines[kind]; n > most || n < most/2 {
			t.Errorf("the %s files have %d lines, want %d at most, and half of that at least", kind, n, most)
		}
	}
	t.Log(lines, methods)
}
