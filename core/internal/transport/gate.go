package transport

import (
	"context"
	_ "embed"
	"slices"
	"time"

	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/tuning"
)

// The clients enforce a grace period, for scripts that are gated. A server that has restarted or been promoted lacks
// the scripts, so only a call that finds its script missing has to ask about that. During the period after a restart
// no client sends the source of a gated script, so every client finds it missing.
//
// A promotion holds back only the clients that have just seen an outage, so that a planned failover costs nothing. The
// others cache the script at once. So each gated script has a strict twin with another digest, which clients use after
// an outage, and which none caches on a replica or during the longest period after a promotion.

//go:embed gate.lua
var gateLua string

// Gated returns a script like s, whose calls fail with a [GracePeriodError] during a server's grace period. Their first
// argument must not be empty.
func (s *Script) Gated() *Script {
	gated := s.Prepend(gateLua)
	strict := gated.Prepend("-- strict")
	gated.strict, strict.strict, strict.ordinary = strict, strict, gated
	return gated
}

func (s *Script) isGated() bool  { return s.strict != nil }
func (s *Script) isStrict() bool { return s.strict == s }

// withStrictScripts returns calls like the given ones, in which each gated script is replaced by its strict twin.
func withStrictScripts(calls []*Call) []*Call {
	calls = slices.Clone(calls)
	for i, c := range calls {
		if c.Script.isGated() {
			calls[i] = c.withScript(c.Script.strict)
		}
	}
	return calls
}

func (c *Call) withScript(script *Script) *Call {
	return &Call{Script: script, Keys: c.Keys, Args: c.Args, Replicate: c.Replicate}
}

// enforceGracePeriod replaces NOSCRIPT in the replies of gated scripts with an error, if their sources must not be sent
// yet. It may instead replace a strict twin in calls with its ordinary script. It returns an error if the server did
// not answer in time.
func (n *Node) enforceGracePeriod(ctx context.Context, calls []*Call, replies []any, pipelined bool) error {
	var gated []int
	for i, c := range calls {
		if c.Script.isGated() && isNoScript(replies[i]) {
			gated = append(gated, i)
		}
	}
	if len(gated) == 0 {
		return nil
	}

	script, key := calls[gated[0]].Script, calls[gated[0]].Keys[0]
	start, refusal, err := n.checkGracePeriod(ctx, script, key, pipelined)

	// If Options.Timeout allows only one round trip, every call times out here, and none would ever send the script.
	if deadline, _ := ctx.Deadline(); !time.Now().Before(deadline) {
		n.cacheGatedScript(script, key, pipelined)
		return context.DeadlineExceeded
	}

	// Cache the twin once the period is over, or the next outage, however much later, would make this planned failover
	// look like a new one.
	if start.promotionID != "" && !script.isStrict() && refusal == nil {
		time.AfterFunc(tuning.GraceAfterHang, func() { n.cacheGatedScript(script.strict, key, pipelined) })
	}

	for _, i := range gated {
		switch c := calls[i]; {
		case refusal != nil:
			replies[i] = refusal
		case c.Script.isStrict() && n.grace.withholdsStrictTwins(start):
			calls[i] = c.withScript(c.Script.ordinary)
		}
	}
	return err
}

// checkGracePeriod asks the server that has key whether it may be sent the source of a gated script. If not, refusal
// says why. err is not nil if the server did not answer.
func (n *Node) checkGracePeriod(
	ctx context.Context, script *Script, key string, pipelined bool,
) (start serverStart, refusal, err error) {
	clientAge := time.Since(n.group.createdAt)
	resp, err := n.evaluate(ctx, []*Call{{Script: restartScript, Keys: []string{key}}}, "EVAL", pipelined)
	if err != nil {
		return serverStart{}, nil, err
	}
	if err, isError := resp.replies[0].(error); isError && failure.Classify(err) == failure.Transient {
		return serverStart{}, err, nil
	}

	start, ok := parseServerStart(bytesToStrings(resp.replies[0]), clientAge)
	if !ok { // a server that cannot tell must grant locks at once
		return serverStart{}, nil, nil
	}

	mayFollowCrash := script.isStrict() || n.grace.mayFollowCrash() // the outage may have begun during this call
	return start, n.grace.refusal(start, mayFollowCrash), nil
}

// cacheGatedScript caches a script on the server that has key without running it, unless a grace period forbids that.
func (n *Node) cacheGatedScript(script *Script, key string, pipelined bool) {
	defer RecoverAdapterPanic(new(error))

	ctx, cancel := context.WithTimeout(n.group.background, 2*n.group.opts.Timeout) // for two round trips
	defer cancel()
	if ctx.Err() != nil {
		return // the engine has closed
	}

	start, refusal, err := n.checkGracePeriod(ctx, script, key, pipelined)
	if script.isStrict() && n.grace.withholdsStrictTwins(start) {
		return
	}
	if refusal == nil && err == nil && ctx.Err() == nil {
		_, _ = n.evaluate(ctx, []*Call{{Script: script, Keys: []string{key}, Args: []string{""}}}, "EVAL", pipelined)
	}
}
