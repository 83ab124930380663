package fences

import (
	"context"

	"github.com/redis/go-redis/v9"
)

var saveScript = redis.NewScript(`
	local value, token = ARGV[1], ARGV[2]
	if tonumber(token) < tonumber(redis.call('HGET', KEYS[1], 'token') or 0) then return 0 end
	redis.call('HSET', KEYS[1], 'value', value, 'token', token)
	return 1`)

// SaveRedis writes a hash with the fields "value" and "token". To delete the value, save an empty one.
func SaveRedis(ctx context.Context, client redis.Scripter, key, value string, token int64) error {
	if err := checkToken(token); err != nil {
		return err
	}

	saved, err := saveScript.Run(ctx, client, []string{key}, value, token).Bool()
	if err == nil && !saved {
		return ErrStaleToken
	}
	return err
}
