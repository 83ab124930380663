package failure

// A Rule classifies the error replies that start with a prefix.
type Rule struct {
	Prefix    string // an error code, or enough of the message to distinguish it
	Class     Class
	Migration bool   // the cluster is healthy and is moving a slot
	Meaning   string // for the table in docs/errors.md
}

// Rules covers the error replies of Redis, Valkey, Sentinel, Cluster and this library's scripts. The
// first match applies. A reply that matches no rule is transient if it contains one of the
// [NetworkPhrases], and permanent otherwise.
var Rules = []Rule{
	{"LOADING", Transient, false, "the server is loading its data after a restart"},
	{"MASTERDOWN", Transient, false, "the replica has lost its primary"},
	{"CLUSTERDOWN", Transient, false, "a slot has no primary, or the cluster has no majority"},
	{"READONLY", Transient, false, "the server has become a replica"},
	{"REDIRECT", Transient, false, "the Valkey server has become a replica"},
	{"TRYAGAIN", Transient, true, "the lock's slot is being migrated"},
	{"ASK", Transient, true, "the lock's slot is being migrated, and the client stopped following redirects"},
	{"ERR Script attempted to access a non local key", Transient, true, "one of the lock's keys has just been migrated"},
	{
		"ERR Lua script attempted to access a non local key", Transient, true,
		"one of the lock's keys has just been migrated (Redis 6)",
	},
	{"ERR Unable to execute command", Transient, true, "the lock's slot is being migrated, and some keys are missing"},
	{"BUSY", Transient, false, "the server is running a slow script"},
	{"ERR Script killed by user", Transient, false, "an operator ran SCRIPT KILL"},
	{"MISCONF", Transient, false, "the server refuses writes because it cannot save its data"},
	{"OOM", Transient, false, "the server has reached maxmemory"},
	{"NOREPLICAS", Transient, false, "too few replicas are connected, or have acknowledged the write"},
	{"ERR max number of clients", Transient, false, "the server has reached maxclients"},
	{"UNBLOCKED", Transient, false, "the server became a replica during the call"},
	{"ERR WAIT cannot be used with", Transient, false, "the server became a replica just before WAIT"},
	{"NOGOODSLAVE", Transient, false, "Sentinel has not found a replica to promote"},
	{"INPROG", Transient, false, "a Sentinel failover is in progress"},
	{"NOQUORUM", Transient, false, "too few Sentinels are reachable"},
	{"GUARDED", Transient, false, "the server started less than Options.RestartGuard ago"},

	{"NOAUTH", Permanent, false, "the server requires a password"},
	{"WRONGPASS", Permanent, false, "the user name or password is wrong"},
	{"ERR Protocol error: unauthenticated", Permanent, false, "the server requires a password"},
	{"ERR AUTH", Permanent, false, "the client sent a password, but the server has none"},
	{"NOPERM", Permanent, false, "the user's ACL denies a command, key or channel"},
	{"ERR ACL failure in script", Permanent, false, "the user's ACL denies a command in a script"},
	{"ERR The user executing the script", Permanent, false, "the user's ACL denies a command in a script (Redis 7.0)"},
	{"NOUPTIME", Permanent, false, "Options.RestartGuard is set, but the user may not run INFO"},
	{"BADTOKEN", Permanent, false, "another program has stored a fencing token that is out of range"},
	{"DENIED", Permanent, false, "the server is in protected mode"},
	{"MOVED", Permanent, false, "the server is part of a cluster, but the client is not a cluster client"},
	{"ERR No such master with that name", Permanent, false, "Sentinel does not know the primary's name"},
	{"UNKILLABLE", Permanent, false, "the server is stuck in a script that has already written"},

	{"GUARDMISMATCH", Invalid, false, "the lock is in use with a different Options.RestartGuard"},
	{"WRONGTYPE", Invalid, false, "another program, or another kind of lock, uses one of the lock's keys"},
	{"CROSSSLOT", Invalid, false, "the client adds a prefix that moves the lock's keys to different slots"},
	{"EXECABORT", Invalid, false, "the client put the call into a transaction"},
	{"NOSCRIPT", Invalid, false, "the adapter did not return core.ErrNoScript"},
	{"NOPROTO", Invalid, false, "the server does not support the client's protocol version"},
	{"ERR unknown command", Invalid, false, "the server or proxy does not support scripts"},
}

// NetworkPhrases are the words, in lower case, with which proxies report that they cannot reach
// their server.
var NetworkPhrases = []string{
	"connection", "timed out", "timeout", "broken pipe", "unreachable", "no route", "host is down", "upstream",
	"invalid argument", // twemproxy, when the connection to its server closes without an error
}
