package script

import (
	"strconv"
	"time"

	"github.com/redlatch/redlatch/internal/failure"
)

// lineLasts is how long the token outlasts the last use of a lock at least, as in head.lua.
const lineLasts = 152 * time.Second

// Take is [Hold.Acquire] for a mutex that is most likely free. Plain commands take it, which cost a server half of what a script
// does. They write the value that is returned:
//
//	SET K "alone token id" NX PX expiry    the hold, where there is none
//	ZADD L GT CH token token               the token, if it is the highest
//	PEXPIRE L, ZCARD L                     1: nobody waits
//
// SET comes first: so the token is compared after each earlier holder has written its own. The reply is [Done], [Vain] or [Unfit].
// The last two need [Hold.Release]: the id may have the place ahead of waiters, and the line less time than its token needs.
func (h Hold) Take(token int64) (c Call, value string) {
	score := strconv.FormatInt(token, 10)
	value = "alone " + score + " " + h.ID
	words := []string{
		"SET", h.Keys[0], value, "NX", "PX", millis(h.Expiry),
		"ZADD", h.Keys[1], "GT", "CH", score, "token",
		"PEXPIRE", h.Keys[1], millis(max(lineLasts, 2*h.Expiry)),
		"ZCARD", h.Keys[1],
	}
	return Call{Key: h.Keys[0], Commands: [][]string{words[:6:6], words[6:12:12], words[12:15:15], words[15:]}, Read: taken}, value
}

func taken(replies []any) (Reply, error) {
	if replies[0] == "OK" && replies[1] == int64(1) && replies[2] == int64(1) && replies[3] == int64(1) {
		return Reply{int64(Done)}, nil
	}
	for _, r := range replies {
		if err, failed := r.(error); failed && (failure.Has(err, "ERR") || failure.Has(err, "NOPERM")) {
			return Reply{int64(Unfit)}, nil
		}
	}
	return Reply{int64(Vain)}, nil
}

// How a server deletes a key if it has a certain value, as drop.lua tells.
const (
	ByScript = 1 + iota
	byDELEX
	byDELIFEQ
)

// Drop gives back what [Hold.Take] has written at a key. A waiter changes that value, so nothing is deleted while somebody waits. The
// reply is 0 then, and else how the server can delete; by is the first such reply, 0: there was none.
func Drop(key, value string, by int64) Call {
	switch by {
	case byDELEX:
		return Call{Key: key, Commands: [][]string{{"DELEX", key, "IFEQ", value}}, Read: integers}
	case byDELIFEQ:
		return Call{Key: key, Commands: [][]string{{"DELIFEQ", key, value}}, Read: integers}
	}
	return Call{drop, key, [][]string{{"EVALSHA", drop.sha, "1", key, value}}, integers}
}
