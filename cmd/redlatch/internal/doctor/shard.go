package doctor

import (
	"context"
	"crypto/rand"

	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/keys"
)

// tryOtherSlots reads keys in many slots, and returns the first error. That tells one shard of a cluster from a proxy
// that serves all slots, which INFO cannot.
func (p *prober) tryOtherSlots(ctx context.Context) error {
	const tries = 256 // a shard with 95% of the slots has all of these keys once in 500,000 runs

	prefix := p.opts.KeyPrefix
	if hasHashTag := keys.Slot(prefix+"a") == keys.Slot(prefix+"b"); hasHashTag {
		prefix = "" // it would put all keys in one slot
	}

	// The first key goes alone, so that a user who is denied these keys does not fill the server's ACL LOG.
	if err := p.client.Exists(ctx, prefix+namePrefix).Err(); err != nil {
		return err
	}

	pipe := p.client.Pipeline()
	for range tries {
		pipe.Exists(ctx, prefix+namePrefix+rand.Text())
	}
	_, err := pipe.Exec(ctx)
	return err
}

// isFromCluster reports whether err is a reply that only a cluster sends.
func isFromCluster(err error) bool {
	return failure.HasCode(err, "MOVED") || failure.HasCode(err, "CLUSTERDOWN") || failure.SlotMigrating(err) ||
		failure.Reply(err) == "ERR SELECT is not allowed in cluster mode"
}
