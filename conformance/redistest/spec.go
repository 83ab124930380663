package redistest

import (
	"fmt"
	"strconv"
)

// A spec describes one server. At most one of cluster, replicaOf and sentinelOf is set.
type spec struct {
	Config
	port int

	cluster    bool
	replicaOf  int // the primary's port
	sentinelOf int // the primary's port
}

func (s spec) addr() string { return loopbackAddr(s.port) }

func loopbackAddr(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// sentinelFile is the name of a sentinel's configuration file, in its working directory.
const sentinelFile = "sentinel.conf"

// args returns the server's command line. The server keeps its data in its working directory.
func (s spec) args() []string {
	if s.sentinelOf != 0 {
		return append([]string{sentinelFile, "--sentinel"}, s.Args...)
	}

	args := []string{"--bind", "127.0.0.1", "--port", strconv.Itoa(s.port), "--save", ""}

	// Replicate without delay, so that a Sentinel deployment is ready quickly.
	args = append(args, "--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0")

	if s.AppendOnly {
		// With the default of "everysec", writes are buffered during an fsync, and killing the
		// process can lose some that were acknowledged. With "no", each is written before its reply.
		args = append(args, "--appendonly", "yes", "--appendfsync", "no")
	}
	if s.cluster {
		args = append(args, "--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1",
			"--cluster-node-timeout", "5000")
	}
	if s.replicaOf != 0 {
		args = append(args, "--replicaof", "127.0.0.1", strconv.Itoa(s.replicaOf))
	}
	return append(args, s.Args...)
}

// sentinelConfig returns the contents of sentinelFile.
func (s spec) sentinelConfig() string {
	return fmt.Sprintf(`bind 127.0.0.1
port %[1]d
sentinel announce-ip 127.0.0.1
sentinel monitor %[2]s 127.0.0.1 %[3]d 2
sentinel down-after-milliseconds %[2]s 1000
sentinel failover-timeout %[2]s 3000
sentinel parallel-syncs %[2]s 2
`, s.port, primaryName, s.sentinelOf)
}
