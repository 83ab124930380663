//go:build !linux

package proxy

import "errors"

// Vanish makes attempts to connect hang. It works only on Linux.
func (p *Proxy) Vanish() error { return errors.ErrUnsupported }

func (p *Proxy) setBacklog(int) error { return nil }
