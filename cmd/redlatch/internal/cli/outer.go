package cli

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"os"
)

const (
	prefixVariable = "REDLATCH_PREFIX"

	// outerVariable has the placement of the enclosing call of redlatch run.
	outerVariable = "REDLATCH_OUTER"
	outerFormat   = "%s %s %s %s" // the fields of a placement
)

// A placement has digests of the settings that decide where a command's locks are, and of the variables that
// provide their defaults.
type placement struct {
	prefix, prefixDefault string
	nodes, nodesDefault   string
}

func (a *app) newPlacement(urls []*url.URL) placement {
	var nodes []nodeIdentity
	for _, u := range urls {
		nodes = append(nodes, identify(u))
	}
	return placement{
		prefix: digestOf(a.options.KeyPrefix), prefixDefault: digestOf(os.Getenv(prefixVariable)),
		nodes: digestOf(nodes), nodesDefault: digestOfNodesDefault(os.Getenv(nodesVariable)),
	}
}

func digestOfNodesDefault(urls string) string { return digestOf(urls, os.Getenv(nodesFileVariable)) }

func digestOf(values ...any) string {
	digest := sha256.Sum256(fmt.Appendf(nil, "%q", values))
	return fmt.Sprintf("%x", digest[:8])
}

// outerEntry returns the entry of outerVariable for the command of redlatch run.
func (p placement) outerEntry() string {
	if mayContainPassword(os.Getenv(nodesVariable)) { // the command does not inherit it
		p.nodesDefault = digestOfNodesDefault("")
	}
	return outerVariable + "=" + fmt.Sprintf(outerFormat, p.prefix, p.prefixDefault, p.nodes, p.nodesDefault)
}

// checkOuter fails if a nested command has fallen back on a default that the enclosing redlatch run does not use. If
// the command has a flag, or its script has changed the variable, it differs on purpose. A script that has chosen
// another file of nodes has also chosen the prefix in that file.
//
// Inheriting the settings would be no safer: a script would then lock one key when it is nested, and another when it
// is not.
func (a *app) checkOuter(inner placement) error {
	var outer placement
	_, err := fmt.Sscanf(os.Getenv(outerVariable), outerFormat,
		&outer.prefix, &outer.prefixDefault, &outer.nodes, &outer.nodesDefault)
	isNested := err == nil

	choosesNodes := len(a.nodeURLs) > 0 || inner.nodesDefault != outer.nodesDefault
	choosesPrefix := a.settings.Changed("prefix") || inner.prefixDefault != outer.prefixDefault ||
		(choosesNodes && a.isPrefixFromFile)

	switch {
	case isNested && !choosesPrefix && inner.prefix != outer.prefix:
		return errors.New("the enclosing redlatch run uses another prefix, which this command does not inherit; " +
			"pass the --prefix that you mean, or --prefix '' for none")
	case isNested && !choosesNodes && inner.nodes != outer.nodes:
		return fmt.Errorf("the enclosing redlatch run uses other nodes, which this command does not inherit; "+
			"pass the same nodes, or unset %s if you mean the default ones", outerVariable)
	default:
		return nil
	}
}
