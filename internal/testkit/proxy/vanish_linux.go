package proxy

import (
	"cmp"
	"fmt"
	"net"
	"syscall"
	"time"
)

// Vanish makes attempts to connect hang, as if no machine had the address, until Heal is called. Existing
// connections keep working.
func (p *Proxy) Vanish() error {
	if err := p.setBacklog(0); err != nil {
		return err
	}
	p.update(func() {
		if p.vanished == nil {
			p.vanished = make(chan struct{})
		}
	})

	// The kernel completes handshakes by itself until the backlog is full.
	for {
		filler, err := net.DialTimeout("tcp4", p.Addr(), 200*time.Millisecond)
		if err != nil {
			return nil
		}
		p.update(func() { p.fillers = append(p.fillers, filler) })
	}
}

// setBacklog sets how many connections may wait to be accepted.
func (p *Proxy) setBacklog(n int) error {
	raw, err := p.listener.(*net.TCPListener).SyscallConn()
	if err != nil {
		return fmt.Errorf("proxy: %w", err)
	}

	var listenErr error
	controlErr := raw.Control(func(fd uintptr) { listenErr = syscall.Listen(int(fd), n) })
	if err := cmp.Or(controlErr, listenErr); err != nil {
		return fmt.Errorf("proxy: %w", err)
	}
	return nil
}
