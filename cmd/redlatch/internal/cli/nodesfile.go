package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/redlatch/redlatch"
)

// A nodesFile is the content of a file that has a node or a setting on each line, apart from blank lines and comments.
type nodesFile struct {
	urls     []string
	settings *pflag.FlagSet // see sharedSettings
}

func (a *app) readNodesFile(ctx context.Context, path string) (*nodesFile, error) {
	text, err := a.files.read(ctx, path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the list of nodes: %w", err)
	}

	file := &nodesFile{settings: sharedSettings(&redlatch.Options{})}
	for i, line := range strings.Split(text, "\n") {
		if err := file.addLine(line); err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", path, i+1, err)
		}
	}
	if len(file.urls) == 0 {
		return nil, fmt.Errorf("%s lists no nodes", path)
	}
	return file, nil
}

// addLine adds the node or the setting on a line. Its errors quote nothing, since any word may be a password.
func (f *nodesFile) addLine(line string) error {
	words := strings.Fields(line)
	if comment := slices.IndexFunc(words, startsComment); comment >= 0 {
		words = words[:comment]
	}
	if len(words) == 0 {
		return nil
	}

	// A node can have an = only in its credentials, its path or its query.
	name, value, hasEquals := strings.Cut(strings.Join(words, " "), "=")
	if hasEquals && !strings.ContainsAny(name, ":/?") {
		return f.addSetting(strings.TrimSpace(name), strings.TrimSpace(value))
	}

	if err := checkIsOneNode(words); err != nil {
		return err
	}
	f.urls = append(f.urls, words[0])
	return nil
}

const unusualPrefixAdvice = "If your prefix really looks like this, pass it to every command as --prefix"

func (f *nodesFile) addSetting(name, value string) error {
	switch setting := f.settings.Lookup(name); {
	case setting == nil:
		return fmt.Errorf("unknown setting; expected one of %s", strings.Join(settingNames(), ", "))
	case setting.Changed:
		return fmt.Errorf("%s is already set on an earlier line", name)
	case value == "": // a template's variable may have been unset
		return fmt.Errorf("%s has no value; for the default, remove the line", name)
	case outerQuote.MatchString(value):
		return errors.New("remove the quotes")
	case shellVariable.MatchString(value):
		return errors.New("variables are not expanded; write the value itself. " + unusualPrefixAdvice)
	case moreThanAValue.MatchString(value):
		return errors.New("there is more than a value; write one setting per line, and put a space before a " +
			"comment's #. " + unusualPrefixAdvice)
	case f.settings.Set(name, value) != nil: // that error quotes the value
		return fmt.Errorf("%s is not a valid %s; write it as in restart-guard=1m or min-replicas=1",
			name, setting.Value.Type())
	default:
		return nil
	}
}

func startsComment(word string) bool { return strings.HasPrefix(word, "#") }

var (
	// outerQuote matches a quote at either end of a word, including those that word processors insert.
	outerQuote = regexp.MustCompile("^[\"'`„\\p{Pi}\\p{Pf}]|[\"'`\\p{Pi}\\p{Pf}]$")

	// shellVariable matches the start of a variable or a command substitution, as in a line from a script.
	shellVariable = regexp.MustCompile("\\$[{(A-Za-z_]|`")

	// beforeHost matches the scheme and the credentials of a URL that has them.
	beforeHost = regexp.MustCompile(`^[\w+]+://[^/]*@`)

	// joinedNodes matches two URLs, or host:port and another node, as cat leaves them if a final newline is missing.
	joinedNodes = regexp.MustCompile(`://.*(redis|valkey|unix)[a-z+]*://|^([\w+]+://)?[\w.-]+:\d+[\w.+-]+:[\d/][^@]*$`)

	anyName = "(" + strings.Join(settingNames(), "|") + ")"

	// anySetting matches the start of a setting, anywhere in a word.
	anySetting = regexp.MustCompile(anyName + "=")

	// moreThanAValue matches a separator or a comment in a value, or a node or a setting that has run into it. Any of
	// these would pass for a part of the prefix, and this machine would get locks of its own.
	moreThanAValue = regexp.MustCompile(`^=|[ ,;#]|://|:\d{4,5}($|[/?])|` + anySetting.String())

	// settingWithoutEquals matches the first word of a line such as min-replicas:1, which would pass for a node.
	settingWithoutEquals = regexp.MustCompile(`^` + anyName + `(:|$)`)
)

// checkIsOneNode checks the words on a line that has no setting.
func checkIsOneNode(words []string) error {
	node := words[0]
	withoutCredentials := beforeHost.ReplaceAllString(node, "")
	switch {
	case strings.HasPrefix(node, "//"): // it would pass for the path of a socket
		return errors.New("comments start with #, not with slashes")
	case settingWithoutEquals.MatchString(node):
		return errors.New("write a setting as name=value; if this is a host, put redis:// before it")
	case anySetting.MatchString(withoutCredentials), slices.ContainsFunc(words[1:], anySetting.MatchString):
		return errors.New("put each setting on a line of its own")
	case outerQuote.MatchString(node):
		return errors.New("remove the quotes, or percent-encode a quote in a password")
	case strings.Contains(withoutCredentials, ","):
		return errors.New("write one node per line without commas, and a comma in a password as %2C")
	case joinedNodes.MatchString(node):
		return errors.New("two nodes have run together; put a line break between them")
	case len(words) > 1:
		return errors.New("there is a second word; write one node per line, start a comment with #, " +
			"and put a password in the URL, with %20 for a space")
	default:
		return nil
	}
}
