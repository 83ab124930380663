package owned

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/ids"
	"github.com/redlatch/redlatch/internal/replies"
)

// A holder is an ID that has the mutex, as the nodes have reported it. The zero value stands for a free lock.
type holder struct {
	Record
	id       string
	expiries []time.Time // one for each node that has the ID; zero for a key without a TTL
	versions []string    // of the record, by node index; empty for a node that did not report one
}

// isSettled reports whether the lock has a holder that is not in the middle of Acquire.
func (h holder) isSettled() bool {
	parts, _ := ids.Parse(h.id)
	return h.id != "" && (h.Owner != "" || parts.Mode != spec.Mode)
}

// read returns the holder that has a majority of the nodes, or that may have one because some nodes failed.
func (l *Lock) read(ctx context.Context) (holder, error) {
	start := time.Now()
	results, err := l.resource.Run(ctx, core.RunRequest{Script: readScript})
	if err != nil {
		return holder{}, err
	}

	holders := map[string]*holder{}
	var failures []error
	for node, result := range results {
		var id, owner, data string
		var millisLeft, token, version int64
		if result.Err != nil {
			failures = append(failures, result.Err)
			continue
		}
		if !replies.Unpack(result.Value, &id, &millisLeft, &owner, &data, &token, &version) {
			return holder{}, l.resource.Wrap(l.resource.Unexpected(node, result.Value))
		}
		if id == "" {
			continue
		}

		if holders[id] == nil {
			holders[id] = &holder{id: id, versions: make([]string, len(results))}
		}
		h := holders[id]
		h.expiries = append(h.expiries, expiry(start, millisLeft))
		if owner != "" {
			h.Owner, h.Data, h.Token = owner, []byte(data), token
			h.versions[node] = strconv.FormatInt(version, 10)
		}
	}
	return l.chooseHolder(holders, failures)
}

func expiry(start time.Time, millisLeft int64) time.Time {
	if millisLeft < 0 {
		return time.Time{}
	}
	return start.Add(core.Validity(time.Duration(millisLeft) * time.Millisecond))
}

func (l *Lock) chooseHolder(holders map[string]*holder, failures []error) (holder, error) {
	quorum := l.resource.Quorum()
	var candidates []*holder
	for _, h := range holders {
		if len(h.expiries)+len(failures) >= quorum {
			candidates = append(candidates, h)
		}
	}

	switch len(candidates) {
	case 0:
		return holder{}, nil
	case 1:
		h := candidates[0]
		slices.SortFunc(h.expiries, func(a, b time.Time) int { return b.Compare(a) })
		h.ValidUntil = h.expiries[min(len(h.expiries), quorum)-1]
		return *h, nil
	default: // only the nodes that failed could tell
		return holder{}, l.resource.Wrap(failure.Join(failures...))
	}
}

// readHeld is like read, but returns an error if the lock is free.
func (l *Lock) readHeld(ctx context.Context) (holder, error) {
	h, err := l.read(ctx)
	if err == nil && h.id == "" {
		err = l.resource.Wrap(ErrNotLocked)
	}
	return h, err
}

// readOwnedBy is like read, but returns an error unless owner holds the lock.
func (l *Lock) readOwnedBy(ctx context.Context, owner string) (holder, error) {
	h, err := l.readHeld(ctx)
	if err == nil && h.Owner != owner {
		err = l.resource.Wrap(&HeldError{Holder: h.Record})
	}
	return h, err
}
