//go:build unix

package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/keys"
	"github.com/redlatch/redlatch/tests/clients"
)

// A deployment is the servers of one round, and the schedules of the faults to inject into them.
type deployment struct {
	servers   []*server
	schedules []schedule
	settings  settings

	// node is set for Sentinel and Cluster, where all the servers together are one node. Their clients discover
	// the servers' real addresses, so they cannot be made to use proxies.
	node *clients.Endpoint
}

// A deployFunc starts the servers for the round with the given number, and stops them when the test ends.
type deployFunc func(t *testing.T, round int) *deployment

// serverConfig returns the configuration of a server that runs the nth available version of Redis or Valkey,
// wrapping around after the last.
func serverConfig(t *testing.T, n int, args ...string) *redistest.Config {
	images := redistest.Images(t)
	return &redistest.Config{Image: images[n%len(images)], AppendOnly: true, Args: args}
}

func newDeployment(t *testing.T, servers []*redistest.Server) *deployment {
	redistest.NeedReal(t, servers)
	d := &deployment{}
	for _, s := range servers {
		d.servers = append(d.servers, &server{Server: s})
	}
	return d
}

func independentServers(count int) deployFunc {
	return func(t *testing.T, round int) *deployment {
		var servers []*redistest.Server
		for i := range count {
			servers = append(servers, redistest.Start(t, 1, serverConfig(t, round+i, rejectionArgs...))...)
		}

		d := newDeployment(t, servers)
		for _, s := range d.servers {
			d.schedules = append(d.schedules, s.independentServerFaults())
		}
		if count > 1 {
			together := slices.Concat(outages("majority", d.servers[count/2:]...), outages("all servers", d.servers...))
			d.schedules = append(d.schedules, schedule{meanPause: 25 * time.Second, faults: together})
		}
		return d
	}
}

func sentinel(t *testing.T, round int) *deployment {
	s := redistest.StartSentinel(t, serverConfig(t, round))
	d := newDeployment(t, s.Servers())
	d.node = &clients.Endpoint{Addrs: s.Addrs(), PrimaryName: s.Name(), SentinelRefresh: time.Second}
	d.settings.MinReplicas = len(d.servers) - 1 // any of the replicas may be promoted

	// On a busy machine, the sentinels would otherwise fail over by themselves, even after the faults have stopped.
	for _, addr := range s.Addrs() {
		_, err := command(addr, "SENTINEL", "SET", s.Name(),
			"down-after-milliseconds", 600_000, "failover-timeout", 10_000)
		if err != nil {
			t.Fatal(err)
		}
	}

	var serverFaults []fault
	for _, server := range d.servers {
		pause := outages("server", server)[0] // servers are killed only as part of a failover
		serverFaults = append(append(serverFaults, pause), server.disconnections()...)
	}
	failovers := []fault{d.failover(s, "primary killed", true), d.failover(s, "planned failover", false)}
	d.schedules = []schedule{
		{meanPause: 6 * time.Second, faults: failovers},
		{meanPause: 4 * time.Second, faults: serverFaults},
	}
	return d
}

// failover returns a fault that promotes a replica. It ends when the other two servers follow the new primary.
func (d *deployment) failover(s *redistest.Sentinel, name string, killPrimary bool) fault {
	ctx := context.Background()
	var previous, next *redistest.Server

	begin := func() error {
		err := retry(func() (err error) { previous, err = healthyPrimary(s); return err })
		if err == nil && killPrimary {
			err = previous.Kill(ctx)
		}
		if err == nil {
			err = retry(func() error { _, err := command(s.Addrs()[0], "SENTINEL", "FAILOVER", s.Name()); return err })
		}
		if err == nil {
			next, err = s.Await(ctx, previous)
		}
		return err
	}

	end := func() error {
		if killPrimary {
			if err := previous.Restart(ctx); err != nil {
				return err
			}
		}

		// The sentinels would do this too, but only after ten seconds in which no lock could be acquired.
		host, port, _ := net.SplitHostPort(next.Addr())
		if _, err := command(previous.Addr(), "REPLICAOF", host, port); err != nil {
			return err
		}
		return retry(func() error { _, err := healthyPrimary(s); return err })
	}
	return fault{name, expiry / 2, begin, end, d.servers}
}

// healthyPrimary returns the primary, provided that it has both replicas and that every sentinel knows that.
func healthyPrimary(s *redistest.Sentinel) (*redistest.Server, error) {
	primary, err := s.Primary(context.Background())
	if err != nil {
		return nil, err
	}
	info, err := command(primary.Addr(), "INFO", "replication")
	if strings.Count(fmt.Sprint(info), "state=online") != 2 {
		return nil, errors.Join(err, errors.New("the primary does not have two replicas"))
	}
	for _, addr := range s.Addrs() {
		replicas, err := command(addr, "SENTINEL", "REPLICAS", s.Name())
		if strings.Count(fmt.Sprint(replicas), "role-reported:slave") != 2 {
			return nil, errors.Join(err, errors.New("a sentinel does not know both replicas"))
		}
	}
	return primary, nil
}

func cluster(t *testing.T, round int) *deployment {
	servers := redistest.StartCluster(t, serverConfig(t, round))
	d := newDeployment(t, servers)
	d.node = &clients.Endpoint{Addrs: redistest.Addrs(servers)}

	var serverFaults, migrations []fault
	for _, s := range d.servers {
		serverFaults = slices.Concat(serverFaults, outages("server", s), s.disconnections())
	}
	config := d.settings.config()
	for _, name := range config.LockNames() {
		m := &migration{servers: d.servers, slot: int(keys.Slot(name))}
		migrations = append(migrations, fault{"slot migrated", expiry / 2, m.begin, m.finish, d.servers})
	}
	d.schedules = []schedule{
		{meanPause: 4 * time.Second, faults: serverFaults},
		{meanPause: 4 * time.Second, faults: migrations},
	}
	return d
}

// A migration moves a slot to the next server of a cluster, in the same steps as redis-cli.
type migration struct {
	servers        []*server
	slot           int
	source, target *server
	targetID       any
}

// begin opens the migration and moves one key, so that a lock's keys are split between two servers.
func (m *migration) begin() error {
	if err := retry(m.open); err != nil {
		return err
	}
	return retry(func() error { _, err := m.moveKeys(1); return err })
}

// open finds the server that has the slot, and marks the slot as migrating from there to the next server.
func (m *migration) open() error {
	// Find any key in the slot. Only the slot's owner accepts a command for it; the others reply with MOVED.
	key := 0
	for int(keys.Slot(strconv.Itoa(key))) != m.slot {
		key++
	}
	owner := slices.IndexFunc(m.servers, func(s *server) bool { return s.send("EXISTS", key)() == nil })
	if owner < 0 {
		return errors.New("no server serves the slot")
	}
	m.source, m.target = m.servers[owner], m.servers[(owner+1)%len(m.servers)]

	sourceID, sourceErr := command(m.source.Addr(), "CLUSTER", "MYID")
	targetID, targetErr := command(m.target.Addr(), "CLUSTER", "MYID")
	if err := errors.Join(sourceErr, targetErr); err != nil {
		return err
	}
	m.targetID = targetID
	return inSequence(
		m.target.send("CLUSTER", "SETSLOT", m.slot, "IMPORTING", sourceID),
		m.source.send("CLUSTER", "SETSLOT", m.slot, "MIGRATING", targetID),
	)()
}

// moveKeys moves at most count keys, and reports whether there were any.
func (m *migration) moveKeys(count int) (moved bool, err error) {
	reply, err := command(m.source.Addr(), "CLUSTER", "GETKEYSINSLOT", m.slot, count)
	names, _ := reply.([]any)
	if len(names) == 0 {
		return false, err
	}
	host, port, _ := net.SplitHostPort(m.target.Addr())
	return true, m.source.send(append([]any{"MIGRATE", host, port, "", 0, 30_000, "KEYS"}, names...)...)()
}

// finish moves the remaining keys, and tells every server about the slot's new owner, starting with the target and
// the source.
func (m *migration) finish() error {
	return retry(func() (err error) {
		for moved := true; moved && err == nil; {
			moved, err = m.moveKeys(100)
		}
		for _, s := range append([]*server{m.target, m.source}, m.servers...) {
			if err == nil {
				err = s.send("CLUSTER", "SETSLOT", m.slot, "NODE", m.targetID)()
			}
		}
		return err
	})
}
