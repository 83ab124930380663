package redistest

import (
	"fmt"
	"syscall"
)

// reserve reserves a loopback port, or any free one if port is 0, until release is called.
//
// It binds a socket that never listens. The kernel then does not assign the port to anyone else, and
// refuses connections to it while the server is down. The server can bind the port all the same,
// because both sockets have SO_REUSEADDR.
func reserve(port int) (reserved int, release func(), err error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, nil, fmt.Errorf("reserving a port: %w", err)
	}
	release = func() { _ = syscall.Close(fd) }

	// The option is set after binding, so that binding fails if the port is already reserved.
	err = syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port})
	if err == nil {
		err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	}
	var addr syscall.Sockaddr
	if err == nil {
		addr, err = syscall.Getsockname(fd)
	}
	if err != nil {
		release()
		return 0, nil, fmt.Errorf("reserving a port: %w", err)
	}
	return addr.(*syscall.SockaddrInet4).Port, release, nil
}
