package sim

import (
	"io"
	"net"
	"os"
	"syscall"

	"github.com/redlatch/redlatch/redlatchtest/server"
)

// The errors of a link have the same types as those of a real connection, because the library decides by
// their types whether a call may have run and whether to send it again.
var (
	errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	errReset   = &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
	errTimeout = &net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}
	errEOF     = io.EOF
)

// A ReplyError is an error reply of a server, with its text as sent.
type ReplyError = server.Error

// passing are error replies of servers that cannot serve at the moment.
var passing = []string{
	"LOADING Redis is loading the dataset in memory",
	"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
	"READONLY You can't write against a read only replica.",
	"CLUSTERDOWN The cluster is down",
}
