package guide

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/testenv"
)

const repoRoot = "../.."

func readFile(t *testing.T, elems ...string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(elems...))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// glob returns the files of the repository that match pattern.
func glob(t *testing.T, pattern string) (paths []string) {
	names, err := fs.Glob(testenv.VisibleFiles(repoRoot), pattern)
	if len(names) == 0 {
		t.Fatalf("no file matches %s (error: %v)", pattern, err)
	}
	for _, name := range names {
		paths = append(paths, filepath.Join(repoRoot, name))
	}
	return paths
}

// readPackage returns all the Go code in a directory of the repository.
func readPackage(t *testing.T, dir string) (source string) {
	for _, path := range glob(t, dir+"/*.go") {
		source += readFile(t, path)
	}
	return source
}

var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

// goBlocks returns the blocks of Go code in a document.
func goBlocks(t *testing.T, document string) (blocks []string) {
	t.Helper()
	for _, match := range goBlock.FindAllStringSubmatch(readFile(t, repoRoot, document), -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no Go code", document)
	}
	return blocks
}

func TestDocumentsQuoteCompiledCode(t *testing.T) {
	packages := map[string][]string{
		"docs/adapters.md":          {"conformance/internal/example", "conformance/redistest", "tests/servers"},
		"docs/clients.md":           {"adapters/*", "tests/servers"},
		"docs/guide.md":             {"examples/guide", "examples/fences"},
		"docs/migrate.md":           {"examples/migrate"},
		"docs/monitoring.md":        {"examples/monitoring"},
		"docs/testing-your-code.md": {"examples/guide"},
		"docs/troubleshooting.md":   {"examples/guide"},
	}
	unindent := strings.NewReplacer("\t", "").Replace

	for document, dirs := range packages {
		var source string
		for _, dir := range dirs {
			source += unindent(readPackage(t, dir))
		}
		for _, block := range goBlocks(t, document) {
			if !strings.Contains(source, unindent(block)) {
				t.Errorf("%s shows code that is not in %s:\n%s", document, dirs, block)
			}
		}
	}
}

func TestLinksHaveTargets(t *testing.T) {
	relativeLink := regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	for _, document := range slices.Concat(glob(t, "*.md"), glob(t, "*/*.md"), glob(t, "tests/*/*.md")) {
		prose := goBlock.ReplaceAllString(readFile(t, document), "") // a generic call looks like a link
		for _, match := range relativeLink.FindAllStringSubmatch(prose, -1) {
			target, anchor := document, match[2]
			if match[1] != "" {
				target = filepath.Join(filepath.Dir(document), match[1])
			}

			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %v", document, err)
			} else if anchor != "" && !slices.Contains(anchors(readFile(t, target)), anchor) {
				t.Errorf("%s: %s has no heading #%s", document, target, anchor)
			}
		}
	}
}

func TestCitedTestsExist(t *testing.T) {
	var tests strings.Builder
	for _, dirs := range []string{"", "*/", "*/*/", "*/*/*/"} {
		for _, path := range glob(t, dirs+"*_test.go") {
			tests.WriteString(readFile(t, path))
		}
	}

	citation := regexp.MustCompile("`((?:Test|Fuzz)\\w+)`")
	for _, document := range []string{"docs/guarantees.md", "docs/safety.md"} {
		matches := citation.FindAllStringSubmatch(readFile(t, repoRoot, document), -1)
		if len(matches) == 0 {
			t.Errorf("%s cites no test", document)
		}
		for _, match := range matches {
			if !strings.Contains(tests.String(), "\nfunc "+match[1]+"(") {
				t.Errorf("%s cites %s, which does not exist", document, match[1])
			}
		}
	}
}

// Error messages, comments and doctor name procedures by their anchors.
func TestProceduresThatCodeNamesExist(t *testing.T) {
	reference := regexp.MustCompile(`(docs/[\w-]+\.md)#([\w-]+)`)
	dirs := []string{"admin", "adapters/*", "conformance", "core", "core/internal/*", "cmd/redlatch/internal/*", "owned"}
	for _, dir := range dirs {
		matches := reference.FindAllStringSubmatch(readPackage(t, dir), -1)
		if len(matches) == 0 {
			t.Errorf("%s names no procedure", dir)
		}
		for _, match := range matches {
			if page, anchor := match[1], match[2]; !slices.Contains(anchors(readFile(t, repoRoot, page)), anchor) {
				t.Errorf("%s: %s has no heading #%s", dir, page, anchor)
			}
		}
	}
}

// anchors returns the anchors that GitHub generates for a document's headings.
func anchors(document string) (all []string) {
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, match := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(document, -1) {
		words := punctuation.ReplaceAllString(strings.ToLower(match[1]), "")
		all = append(all, strings.ReplaceAll(words, " ", "-"))
	}
	return all
}
