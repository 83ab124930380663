package proxy

import "net"

// BeforeDial makes the proxy call f before it connects to the server.
func (p *Proxy) BeforeDial(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	dial := p.dial
	p.dial = func() (net.Conn, error) {
		f()
		return dial()
	}
}
