package redistest

import (
	"fmt"
	"net"
)

// clusterBusOffset is the distance from a Cluster node's port to the port on which it talks to its
// peers. Redis 6 cannot be configured otherwise.
const clusterBusOffset = 10000

// reservePort returns a free loopback port. If withClusterBus is true, its bus port is free too.
func reservePort(withClusterBus bool) (port int, release func(), err error) {
	if !withClusterBus {
		return reserve(0)
	}
	for range 100 {
		busPort, releaseBus, busErr := reserve(0)
		if busErr != nil {
			return 0, nil, busErr
		}
		var releaseMain func()
		if port, releaseMain, err = reserve(busPort - clusterBusOffset); err == nil {
			return port, func() { releaseMain(); releaseBus() }, nil
		}
		releaseBus()
	}
	return 0, nil, fmt.Errorf("no free pair of ports for a Cluster node: %w", err)
}

// checkRefused returns an error if addr accepts connections.
func checkRefused(addr string) error {
	conn, err := net.DialTimeout("tcp", addr, probeTimeout)
	if err != nil {
		return nil
	}
	defer conn.Close()
	return fmt.Errorf("%s accepts connections", addr)
}
