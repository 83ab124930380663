package fences

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch/fence"
)

// ErrNoToken means that the token is not positive, which is a bug in the program. Nothing was changed.
var ErrNoToken = errors.New("no fencing token")

var loadScript = redis.NewScript(`
	local token = ARGV[1]
	if tonumber(token) < tonumber(redis.call('HGET', KEYS[1], 'token') or 0) then return false end
	redis.call('HSET', KEYS[1], 'token', token)
	return redis.call('HGET', KEYS[1], 'value') or ''`)

// LoadRedis returns the value that [SaveRedis] has written, or "" if there is none. It also stores the token, so that
// no former holder can change the value before the caller saves a new one.
func LoadRedis(ctx context.Context, client redis.Scripter, key string, token int64) (string, error) {
	if err := checkToken(token); err != nil {
		return "", err
	}

	value, err := loadScript.Run(ctx, client, []string{key}, token).Text()
	if errors.Is(err, redis.Nil) { // the script returned false
		return "", fence.ErrStaleToken
	}
	return value, err
}

var saveScript = redis.NewScript(`
	local value, token = ARGV[1], ARGV[2]
	if tonumber(token) < tonumber(redis.call('HGET', KEYS[1], 'token') or 0) then return 0 end
	redis.call('HSET', KEYS[1], 'value', value, 'token', token)
	return 1`)

// SaveRedis writes a hash with the fields "value" and "token". To delete the value, save an empty one.
//
// By itself, it is right only for a value that does not depend on the stored one. Otherwise read with [LoadRedis]
// first, under the same lease.
//
// go-redis resends a request that gets no reply. So the value may have been saved even if the error is
// [fence.ErrStaleToken], and a delayed duplicate can undo a later save with the same token. Take a new lease for each
// update.
func SaveRedis(ctx context.Context, client redis.Scripter, key, value string, token int64) error {
	if err := checkToken(token); err != nil {
		return err
	}

	saved, err := saveScript.Run(ctx, client, []string{key}, value, token).Bool()
	if err == nil && !saved {
		return fence.ErrStaleToken
	}
	return err
}

// checkToken rejects the 0 of a lease without a token. If every writer sent that, none would ever be stale.
func checkToken(token int64) error {
	if token <= 0 {
		return fmt.Errorf("%w: got %d; readers have none, and those of LockAll are in its Members", ErrNoToken, token)
	}
	return nil
}
