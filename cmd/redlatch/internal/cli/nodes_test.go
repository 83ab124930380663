package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

func writeNodesFile(t *testing.T, content string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "nodes")
	want.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func readNodes(t *testing.T, content string) ([]string, error) {
	t.Helper()
	file, err := newApp().readNodesFile(t.Context(), writeNodesFile(t, content))
	if err != nil {
		return nil, err
	}
	return file.urls, nil
}

func TestUntidyNodesFileReadsLikeACleanOne(t *testing.T) {
	want := []string{"a:1", "redis://me:x,'y@b:2"}
	for _, format := range []string{
		"\ufeff%s\r\n%s\r\n",
		"\ufeff# production\n\n  %s\t\n \n%s",
		"%s # the first, \"primary\"\n%s\t#second\n",
		"%s # the first\r%s\r",
		"\ufeff%s\n\ufeff%s\n",
		"\ufeff%s # the first\ufeff%s",
	} {
		if got, err := readNodes(t, fmt.Sprintf(format, want[0], want[1])); err != nil || !slices.Equal(got, want) {
			t.Errorf("for %q, got %q, %v; want %q", format, got, err, want)
		}
	}
}

func TestNodeIsNotTakenForASetting(t *testing.T) {
	nodes := []string{
		"a?db=1", "a:1?db=1", "redis://:x=@a", "redis://:prefix=@a", "/run/a=b.sock", "prefix.example:1", "redis://prefix:1",
	}
	got, err := readNodes(t, strings.Join(nodes, " # prefix=x\n"))
	if err != nil || !slices.Equal(got, nodes) {
		t.Errorf("got %q, %v; want %q", got, err, nodes)
	}
}

func TestMistakeInNodesFileIsNamedButNotQuoted(t *testing.T) {
	for line, want := range map[string]string{
		"a:1 s3cret":           "line 3: there is a second word",
		"a:1\ts3cret:2 # x":    "line 3: there is a second word",
		"// s3cret":            "line 3: comments start with #",
		"//s3cret:1":           "line 3: comments start with #",
		`"s3cret:1"`:           "line 3: remove the quotes",
		"s3cret:1'":            "line 3: remove the quotes",
		"“s3cret:1":            "line 3: remove the quotes",
		"s3cret:1’":            "line 3: remove the quotes",
		"s3cret:1, b:2":        "line 3: write one node per line without commas",
		"s3cret:1,b:2":         "line 3: write one node per line without commas",
		"a:1s3cret:2c:3":       "line 3: two nodes have run together",
		"\ufeffa:1 s3cret":     "line 3: there is a second word",
		"s\x003\x00c\x00r\x00": "nodes contains NUL bytes, as UTF-16",

		"redis://:s3cret@a:1,redis://:s3cret@b:2":              "line 3: write one node per line without commas",
		"redis://:s3cret@a:1redis://:s3cret@b:2":               "line 3: two nodes have run together",
		"redis+sentinel://a:1?master_name=m&password=s3cret,x": "a comma in a password as %2C",

		"password=s3cret":      "line 3: unknown setting; expected one of min-replicas, prefix, restart-guard, token-",
		"s3cret==":             "line 3: unknown setting",
		"Prefix=s3cret":        "line 3: unknown setting",
		"timeout=1s":           "line 3: unknown setting",
		"prefix=a\nprefix=a":   "line 4: prefix is already set",
		"prefix= # s3cret":     "line 3: prefix has no value",
		`prefix="s3cret"`:      "line 3: remove the quotes",
		"prefix = ‘s3cret’":    "line 3: remove the quotes",
		"prefix=${s3cret}:":    "line 3: variables are not expanded",
		"prefix=$(s3cret):":    "line 3: variables are not expanded",
		"min-replicas=s3cret":  "line 3: min-replicas is not a valid int",
		"restart-guard=s3cret": "line 3: restart-guard is not a valid duration",
		"min-replicas:1":       "line 3: write a setting as name=value",
		"prefix s3cret":        "line 3: write a setting as name=value",
		"/s3cret.sockprefix=a": "line 3: put each setting on a line of its own",
		"s3cret:1 prefix=a":    "line 3: put each setting on a line of its own",

		"prefix==s3cret":              "line 3: there is more than a value",
		"prefix=a s3cret":             "line 3: there is more than a value",
		"prefix=a#s3cret":             "line 3: there is more than a value",
		"prefix=s3cret,":              "line 3: there is more than a value",
		"prefix=s3cret;":              "line 3: there is more than a value",
		"prefix=a:redis://:s3cret@b":  "line 3: there is more than a value",
		"prefix=a:s3cret:6379":        "line 3: there is more than a value",
		"prefix=a:b:6379?x=s3cret":    "line 3: there is more than a value",
		"prefix=s3cretmin-replicas=1": "line 3: there is more than a value",
	} {
		_, err := readNodes(t, "# nodes\r\nfirst:1\r\n"+line)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("for %q, got the error %v, want %q", line, err, want)
		}
	}
}

func TestDuplicateNodesAreRecognized(t *testing.T) {
	for list, isDuplicate := range map[string]bool{
		"a:1 a:1":                               true,
		"a valkey://:secret@A:6379/0":           true,
		"redis://a:1/2 redis://a:1?db=2":        true,
		"a:1 redis+cluster://a:1?addr=b:1":      true,
		"/run/a.sock unix:///run/a.sock":        true,
		"a:1 a:2 b:1 /run/a.sock /run/b.sock":   false,
		"redis://x:pw@proxy redis://y:pw@proxy": false,

		"redis+sentinel://a:1?master_name=x redis+sentinel://a:1?master_name=y": false,
	} {
		_, err := parseNodeURLs(strings.Fields(list))
		if (err != nil) != isDuplicate || err != nil && !strings.Contains(err.Error(), "nodes 0 and 1 are the same") {
			t.Errorf("for %s, got the error %v", list, err)
		}
	}
}

func TestNumberOfNodesIsLimited(t *testing.T) {
	var texts []string
	for i := range 101 {
		texts = append(texts, fmt.Sprint("node", i))
	}
	if _, err := parseNodeURLs(texts[:100]); err != nil {
		t.Error(err)
	}
	if _, err := parseNodeURLs(texts); err == nil || !strings.Contains(err.Error(), "at most 100") {
		t.Errorf("for 101 nodes, got the error %v", err)
	}
}
