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
	"github.com/redlatch/redlatch/internal/testkit/want"
)

const repoRoot = "../.."

func readFile(t *testing.T, elems ...string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(elems...))
	want.NoError(t, err)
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
	return blocks
}

func TestDocumentsQuoteCompiledCode(t *testing.T) {
	packages := map[string][]string{
		"docs/adapters.md":          {"conformance/internal/example", "conformance/redistest", "tests/servers"},
		"docs/clients.md":           {"tests/servers"},
		"docs/guide.md":             {"examples/guide", "examples/fences"},
		"docs/owned-locks.md":       {"examples/guide", "examples/fences"},
		"docs/testing-your-code.md": {"examples/guide"},
	}
	unindent := strings.NewReplacer("\t", "").Replace

	for _, path := range glob(t, "docs/*.md") {
		document := "docs/" + filepath.Base(path)
		dirs := packages[document]

		var source string
		for _, dir := range dirs {
			source += unindent(readPackage(t, dir))
		}
		blocks := goBlocks(t, document)
		if len(dirs) > 0 && len(blocks) == 0 {
			t.Errorf("%s has no Go code", document)
		}
		for _, block := range blocks {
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

// readAllCode returns the repository's Go files that match pattern, which has no directory, by their paths.
func readAllCode(t *testing.T, pattern string) map[string]string {
	files := map[string]string{}
	for _, dirs := range []string{"", "*/", "*/*/", "*/*/*/", "*/*/*/*/"} {
		for _, path := range glob(t, dirs+pattern) {
			files[path] = readFile(t, path)
		}
	}
	return files
}

func TestEachGuaranteeHasATest(t *testing.T) {
	claim := regexp.MustCompile(`(?m)^// Checks docs/guarantees\.md#([\w-]+)\.\nfunc (?:Test|Fuzz)`)
	isChecked := map[string]bool{}
	for _, source := range readAllCode(t, "*_test.go") {
		for _, match := range claim.FindAllStringSubmatch(source, -1) {
			isChecked[match[1]] = true
		}
	}

	headings := regexp.MustCompile(`(?m)^### .*\n`).FindAllString(readFile(t, repoRoot, "docs/guarantees.md"), -1)
	if len(headings) == 0 {
		t.Fatal("docs/guarantees.md has no guarantees")
	}
	for _, guarantee := range anchors(strings.Join(headings, "")) {
		if !isChecked[guarantee] {
			t.Errorf("no test's comment ends with \"Checks docs/guarantees.md#%s.\"", guarantee)
		}
	}
}

// Error messages, comments and doctor name pages and their headings.
func TestPagesThatCodeNamesExist(t *testing.T) {
	reference := regexp.MustCompile(`(docs/[\w-]+\.md)(?:#([\w-]+))?`)
	checked := 0
	for path, source := range readAllCode(t, "*.go") {
		for _, match := range reference.FindAllStringSubmatch(source, -1) {
			checked++
			page, anchor := match[1], match[2]
			if headings := anchors(readFile(t, repoRoot, page)); anchor != "" && !slices.Contains(headings, anchor) {
				t.Errorf("%s: %s has no heading #%s", path, page, anchor)
			}
		}
	}
	if checked == 0 {
		t.Error("no code names a page")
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
