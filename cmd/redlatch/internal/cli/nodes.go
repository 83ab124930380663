package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"strings"
	"unicode"
)

const (
	nodesVariable     = "REDLATCH_NODES"
	nodesFileVariable = "REDLATCH_NODES_FILE"
	defaultNodesFile  = "/etc/redlatch/nodes"
)

// findNodes returns the URLs of the nodes. There is no default, because a lock on each machine's own localhost
// would exclude nothing.
func (a *app) findNodes() ([]string, error) {
	if len(a.nodeURLs) > 0 {
		return a.nodeURLs, nil
	}
	isSeparator := func(r rune) bool { return r == ',' || unicode.IsSpace(r) }
	if urls := strings.FieldsFunc(os.Getenv(nodesVariable), isSeparator); len(urls) > 0 {
		return urls, nil
	}

	path := cmp.Or(os.Getenv(nodesFileVariable), defaultNodesFile)
	urls, err := readNodesFile(path)
	if errors.Is(err, fs.ErrNotExist) && path == defaultNodesFile {
		err = fmt.Errorf("no nodes are configured; use --node, set %s, or list them in %s", nodesVariable, path)
		if os.Getenv(lockVariable) != "" {
			err = fmt.Errorf("%w (redlatch run does not pass on a %s that contains passwords)", err, nodesVariable)
		}
	}
	return urls, err
}

func readNodesFile(path string) ([]string, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the list of nodes: %w", err)
	}

	var urls []string
	for line := range strings.Lines(string(content)) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "#") {
			urls = append(urls, strings.Fields(line)...)
		}
	}
	if len(urls) == 0 {
		return nil, fmt.Errorf("%s lists no nodes", path)
	}
	return urls, nil
}

// parseNodeURL parses a URL, a plain host:port, or the path of a socket. Its error does not quote the input,
// which may contain a password.
func parseNodeURL(text string) (*url.URL, error) {
	hasScheme := strings.Contains(text, "://")
	switch {
	case strings.HasPrefix(text, "/"):
		text = "unix://" + text
	case !hasScheme:
		text = "redis://" + text
	}

	// An unescaped comma, slash, ? or # in a password cuts it in two. The first half would be taken for a host,
	// and show up in error messages. The @ in the second half reveals the mistake. After a comma, which separates
	// nodes, that half looks like a URL with a user but no scheme. Otherwise the @ is in the path, query or fragment.
	u, err := url.Parse(text)
	if err != nil || (u.User != nil && !hasScheme) || strings.Contains(u.EscapedPath()+u.RawQuery+u.Fragment, "@") {
		return nil, errors.New("invalid URL; expected redis://user:password@host:6379/0 or similar, " +
			"with special characters percent-encoded")
	}
	return u, nil
}

// mayContainPassword reports whether a list of node URLs has credentials. Sentinel URLs have them in the query.
func mayContainPassword(urls string) bool {
	return strings.Contains(urls, "@") || strings.Contains(urls, "password=")
}
