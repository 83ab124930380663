package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// readNodesFile returns the nodes in a file that has one on each line, apart from blank lines and comments.
func (a *app) readNodesFile(ctx context.Context, path string) ([]string, error) {
	text, err := a.files.read(ctx, path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the list of nodes: %w", err)
	}

	var urls []string
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		if comment := slices.IndexFunc(words, startsComment); comment >= 0 {
			words = words[:comment]
		}
		if len(words) == 0 {
			continue
		}
		if err := checkIsOneNode(words); err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", path, i+1, err)
		}
		urls = append(urls, words[0])
	}
	if len(urls) == 0 {
		return nil, fmt.Errorf("%s lists no nodes", path)
	}
	return urls, nil
}

func startsComment(word string) bool { return strings.HasPrefix(word, "#") }

var (
	// outerQuote matches a quote at either end of a word, including those that word processors insert.
	outerQuote = regexp.MustCompile("^[\"'`„\\p{Pi}\\p{Pf}]|[\"'`\\p{Pi}\\p{Pf}]$")

	// beforeHost matches the scheme and the credentials of a URL that has them.
	beforeHost = regexp.MustCompile(`^[\w+]+://[^/]*@`)

	// joinedNodes matches two URLs, or host:port and another node, as cat leaves them if a final newline is missing.
	joinedNodes = regexp.MustCompile(`://.*(redis|valkey|unix)[a-z+]*://|^([\w+]+://)?[\w.-]+:\d+[\w.+-]+:[\d/][^@]*$`)
)

// checkIsOneNode checks the words on a line of the file. Its errors quote nothing, since any word may be a password.
func checkIsOneNode(words []string) error {
	switch node := words[0]; {
	case strings.HasPrefix(node, "//"): // it would pass for the path of a socket
		return errors.New("comments start with #, not with slashes")
	case outerQuote.MatchString(node):
		return errors.New("remove the quotes, or percent-encode a quote in a password")
	case strings.Contains(beforeHost.ReplaceAllString(node, ""), ","):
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
