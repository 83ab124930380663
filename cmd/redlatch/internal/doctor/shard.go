package doctor

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/keys"
)

// CheckHasAllKeys fails if server is one of a cluster's several shards, or if INFO says that it is a replica. Even a
// replica that seems to be in sync can be far behind.
func CheckHasAllKeys(ctx context.Context, server *redis.Client, keyPrefix string) error {
	reply, err := server.Info(ctx).Result()
	if err != nil && failure.Reply(err) == "" { // another command would only wait for the server again
		return err
	}

	info := parseFields(reply)
	if info["cluster_enabled"] != "0" {
		if err := checkNotShard(ctx, server, keyPrefix); err != nil {
			return err
		}
	}
	if info["role"] == "slave" {
		return fmt.Errorf("this server is a replica of %s, and may lack locks; check that the URL leads to the primary, "+
			"or try again after a failover", net.JoinHostPort(info["master_host"], info["master_port"]))
	}
	return nil
}

// checkNotShard fails if server is one of a cluster's several shards, or if its user may not find that out.
func checkNotShard(ctx context.Context, server *redis.Client, keyPrefix string) error {
	switch err := tryOtherSlots(ctx, server, keyPrefix); {
	case isFromCluster(err):
		return fmt.Errorf("this server is part of a cluster, so use redis+cluster://HOST:PORT: %w", err)
	case failure.HasCode(err, "NOPERM"):
		return fmt.Errorf("this server may be part of a cluster; if so, use redis+cluster://HOST:PORT, "+
			"and otherwise grant +info to the user: %w", err)
	default:
		return err
	}
}

// tryOtherSlots reads keys in many slots, and returns the first error. That tells one shard of a cluster from a proxy
// that serves all slots, which INFO cannot.
func tryOtherSlots(ctx context.Context, client redis.UniversalClient, prefix string) error {
	const tries = 256 // a shard with 95% of the slots has all of these keys once in 500,000 runs

	if hasHashTag := keys.Slot(prefix+"a") == keys.Slot(prefix+"b"); hasHashTag {
		prefix = "" // it would put all keys in one slot
	}

	// The first key goes alone, so that a user who is denied these keys does not fill the server's ACL LOG.
	if err := client.Exists(ctx, prefix+namePrefix).Err(); err != nil {
		return err
	}

	pipe := client.Pipeline()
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
