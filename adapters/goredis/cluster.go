package goredis

import (
	"context"
	"fmt"

	"github.com/redlatch/redlatch/core"
)

// Route implements [core.Pipeliner].
func (s *Scripter) Route(key string) (server string, ok bool) {
	if s.cluster == nil {
		return "", true
	}
	if !s.hasSucceeded.Load() {
		return "", false // MasterForKey might have to load the slot map
	}
	primary, err := s.cluster.MasterForKey(context.Background(), key)
	if err != nil {
		return "", false
	}
	return primary.Options().Addr, true
}

// Refresh implements [core.Refresher]. A cluster client would otherwise keep sending to a dead primary for up
// to a minute.
func (s *Scripter) Refresh() {
	if s.cluster != nil {
		s.cluster.ReloadState(context.Background())
	}
}

// primaryFor returns the client of the server that has key. WAIT needs it, because a cluster client would
// send a command without keys to a random server.
//
// Calls through that client bypass the cluster client's hooks. If one of those rewrote keys, a lock would be
// acquired under one key and released under another, so the first call checks that keys arrive unchanged.
func (s *Scripter) primaryFor(ctx context.Context, key string) (Client, error) {
	if !s.keysVerified.Load() {
		received, err := s.Eval(ctx, "return KEYS[1]", []string{key}, nil)
		if err != nil {
			return nil, err
		}
		if received != key {
			return nil, fmt.Errorf("%w: Options.MinReplicas does not work with a cluster client that rewrites keys "+
				"(%q became %q); use Options.KeyPrefix and a client without that hook", core.ErrInvalid, key, received)
		}
		s.keysVerified.Store(true)
	}

	primary, err := s.cluster.MasterForKey(ctx, key)
	if err != nil {
		return nil, s.translate(ctx, err)
	}
	return primary, nil
}
