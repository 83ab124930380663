//go:build !linux

package redistest

import "net"

// reserve checks that a loopback port is free, or finds a free one if port is 0. Unlike on Linux, it
// cannot keep other processes from taking the port before the server does.
func reserve(port int) (reserved int, release func(), err error) {
	listener, err := net.Listen("tcp4", loopbackAddr(port))
	if err != nil {
		return 0, nil, err
	}
	defer listener.Close()
	return listener.Addr().(*net.TCPAddr).Port, func() {}, nil
}
