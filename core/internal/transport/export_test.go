package transport

import "context"

// RedirectLua is the source of the probe.
var RedirectLua = redirectLua

// VerifyMark is the first step of sending a batch. A call cannot show how long it takes, because calls time out by
// themselves.
func (n *Node) VerifyMark(ctx context.Context) error { return n.group.marks.verify(ctx, n) }
