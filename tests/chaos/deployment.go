//go:build unix

package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	client "github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/keys"
	"github.com/redlatch/redlatch/tests/states"
)

// The deployments that are one node of several servers. Their clients find the servers by themselves, so no proxy breaks a link.
const (
	Sentinel = "sentinel"
	Cluster  = "cluster"
)

// A deployment is one of them.
type deployment struct {
	servers []*server
	addrs   []string // that clients are given
	name    string   // of the primary, for Sentinel
	faults  []fault  // of which one happens at a time; none loses data
}

// openDeployment starts one.
func openDeployment(ctx context.Context, kind string, image redistest.Image) (*deployment, error) {
	d, cfg := &deployment{}, &redistest.Config{Image: image, AppendOnly: true}
	keep := func(all []*redistest.Server, end func() error) {
		for _, s := range all {
			d.servers = append(d.servers, &server{Server: s, close: func() error { return nil }})
		}
		d.servers[0].close = end
	}
	switch kind {
	case Sentinel:
		cfg.Args = []string{"--min-replicas-to-write", "1"} // so an old primary that is back grants nothing
		s, err := redistest.OpenSentinel(ctx, cfg)
		if err != nil {
			return nil, err
		}
		keep(s.Servers(), s.Close)
		// On a busy machine the sentinels would replace a primary that still answers, which loses locks. They wait to be told.
		for _, addr := range s.Addrs() {
			if _, err := command(ctx, addr, "SENTINEL", "SET", s.Name(), "down-after-milliseconds", 600_000, "failover-timeout", 10_000); err != nil {
				return nil, errors.Join(err, s.Close())
			}
		}
		d.addrs, d.name, d.faults = s.Addrs(), s.Name(), []fault{failover(s)}
	case Cluster:
		g, err := redistest.OpenCluster(ctx, cfg)
		if err != nil {
			return nil, err
		}
		keep(g.Servers(), g.Close)
		d.addrs = g.Addrs()
		for i, s := range d.servers {
			d.faults = append(d.faults, serverVictim(i, s, 0).faults...)
		}
		for _, name := range append([]string{"seats"}, lockNames...) {
			d.faults = append(d.faults, slotMove(d.addrs, int(keys.Slot(name))))
		}
	default:
		return nil, fmt.Errorf("chaos: deployment %q: want %s or %s", kind, Sentinel, Cluster)
	}
	none := func(context.Context) error { return nil }
	for _, s := range d.servers {
		d.faults = append(d.faults, fault{"server's subscriptions killed", 1, 0, 0, s.ifUp(hangUp("pubsub")), none})
	}
	return d, nil
}

// command sends one to a server.
func command(ctx context.Context, addr string, words ...any) (reply any, err error) {
	err = states.Do(addr, "", func(c *client.Client) error {
		reply, err = c.Do(ctx, words...).Result()
		return err
	})
	return reply, err
}

// until tries for half a minute until something works.
func until(ctx context.Context, try func() error) error {
	err := try()
	for end := time.Now().Add(30 * time.Second); err != nil && time.Now().Before(end) && sleep(ctx, 10*ms); {
		err = try()
	}
	return err
}

// replication returns a field of what a server says of that.
func replication(ctx context.Context, addr, field string) (string, error) {
	info, err := command(ctx, addr, "INFO", "replication")
	_, value, _ := strings.Cut(fmt.Sprint(info), "\n"+field+":")
	value, _, _ = strings.Cut(value, "\r")
	return value, err
}

// failover kills the primary when its replicas have all that it has answered, has Sentinel choose another one, and starts it again.
func failover(s *redistest.Sentinel) fault {
	var old *redistest.Server
	// The replicas follow the primary, and with all set, have everything that it has.
	replicated := func(ctx context.Context, all bool) error {
		written, err := replication(ctx, old.Addr(), "master_repl_offset")
		for _, server := range s.Servers() {
			if server == old || err != nil {
				continue
			}
			var link, port, has string
			link, err = replication(ctx, server.Addr(), "master_link_status")
			port, _ = replication(ctx, server.Addr(), "master_port")
			has, _ = replication(ctx, server.Addr(), "master_repl_offset")
			if err == nil && (link != "up" || !strings.HasSuffix(old.Addr(), ":"+port) || all && has != written) {
				err = fmt.Errorf("replica %s is behind", server.Addr())
			}
		}
		return err
	}
	begin := func(ctx context.Context) error {
		if err := until(ctx, func() (err error) {
			if old, err = s.Primary(ctx); err != nil {
				return err
			}
			for _, addr := range s.Addrs() { // a sentinel that has not seen this yet would make the new primary a replica again
				seen, err := command(ctx, addr, "SENTINEL", "REPLICAS", s.Name())
				if err != nil || strings.Count(fmt.Sprint(seen), "role-reported:slave") != 2 {
					return errors.Join(err, fmt.Errorf("sentinel %s does not see two replicas", addr))
				}
			}
			return replicated(ctx, false)
		}); err != nil {
			return err
		}
		if _, err := command(ctx, old.Addr(), "CLIENT", "PAUSE", 60_000, "WRITE"); err != nil {
			return err
		}
		if err := until(ctx, func() error { return replicated(ctx, true) }); err != nil {
			return err
		}
		if err := old.Kill(ctx); err != nil {
			return err
		}
		if err := until(ctx, func() error {
			_, err := command(ctx, s.Addrs()[0], "SENTINEL", "FAILOVER", s.Name())
			return err
		}); err != nil {
			return err
		}
		next, err := s.Await(ctx, old)
		if err != nil {
			return err
		}
		return until(ctx, func() error { // else the other replica might follow the old primary again, which could then grant
			n, err := replication(ctx, next.Addr(), "min_slaves_good_slaves")
			if err == nil && n == "0" {
				err = fmt.Errorf("no replica follows %s", next.Addr())
			}
			return err
		})
	}
	end := func(ctx context.Context) error { return old.Restart(ctx) }
	return fault{"primary killed and failed over", 3, 0, 1000 * ms, begin, end}
}

// slotMove takes a slot to the next server of a cluster, as redis-cli does. While the fault lasts, one of its keys has moved.
func slotMove(addrs []string, slot int) fault {
	var from, to, id string
	carry := func(ctx context.Context, count int) (moved bool, err error) {
		reply, err := command(ctx, from, "CLUSTER", "GETKEYSINSLOT", slot, count)
		if names, _ := reply.([]any); len(names) > 0 {
			host, port, _ := net.SplitHostPort(to)
			_, err = command(ctx, from, append([]any{"MIGRATE", host, port, "", 0, 5000, "KEYS"}, names...)...)
			return true, err
		}
		return false, err
	}
	open := func(ctx context.Context) error {
		for i, addr := range addrs {
			if _, err := command(ctx, addr, "EXISTS", keyIn(slot)); err == nil {
				from, to = addr, addrs[(i+1)%len(addrs)]
			} else if !strings.HasPrefix(err.Error(), "MOVED") {
				return err
			}
		}
		source, err := command(ctx, from, "CLUSTER", "MYID")
		target, err2 := command(ctx, to, "CLUSTER", "MYID")
		if id = fmt.Sprint(target); err != nil || err2 != nil {
			return errors.Join(err, err2)
		}
		_, err = command(ctx, to, "CLUSTER", "SETSLOT", slot, "IMPORTING", source)
		_, err2 = command(ctx, from, "CLUSTER", "SETSLOT", slot, "MIGRATING", target)
		return errors.Join(err, err2)
	}
	begin := func(ctx context.Context) error {
		if err := until(ctx, func() error { return open(ctx) }); err != nil {
			return err
		}
		return until(ctx, func() error { _, err := carry(ctx, 1); return err })
	}
	end := func(ctx context.Context) error {
		return until(ctx, func() (err error) {
			for moved := true; moved && err == nil; {
				moved, err = carry(ctx, 100)
			}
			for _, addr := range slices.Concat([]string{to, from}, addrs) {
				if err == nil {
					_, err = command(ctx, addr, "CLUSTER", "SETSLOT", slot, "NODE", id)
				}
			}
			return err
		})
	}
	return fault{"slot moved", 4, 0, 1000 * ms, begin, end}
}

// keyIn returns a key of a slot.
func keyIn(slot int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint(i); int(keys.Slot(key)) == slot {
			return key
		}
	}
}
