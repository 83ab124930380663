package redistest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
)

// Config describes the servers to start. A nil *Config selects the defaults.
type Config struct {
	// Kind is where the servers come from. The default is REDLATCH_SERVERS, or else [Containers].
	Kind Kind

	// Image is the server and version. The default is REDLATCH_IMAGE, or else [Redis80] for
	// containers and whatever is installed for processes.
	Image Image

	// AppendOnly makes data survive [Server.Restart]. The default is no persistence.
	AppendOnly bool

	// Args are extra flags, such as "--maxmemory", "10mb". Sentinels get them too, and miniredis ignores them.
	Args []string
}

// A Group is a set of servers that were started together.
type Group struct {
	config  Config // with Kind and Image resolved
	servers []*Server

	closeMu sync.Mutex // held throughout Close
}

// Open starts n servers and waits until they are ready. The context applies only to starting them.
// The caller must close the group.
func Open(ctx context.Context, n int, cfg *Config) (*Group, error) {
	if n < 1 {
		return nil, fmt.Errorf("redistest: cannot start %d servers", n)
	}
	g, err := newGroup(ctx, cfg, request{})
	if err != nil {
		return nil, err
	}
	if err := g.add(ctx, n, spec{}); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

// newGroup returns an empty group whose kind can satisfy req.
func newGroup(ctx context.Context, cfg *Config, req request) (*Group, error) {
	config := *cmp.Or(cfg, &Config{})
	config.Kind = cmp.Or(config.Kind, defaultKind())
	config.Image = cmp.Or(config.Image, defaultImage())

	req.image = config.Image
	if err := config.Kind.check(ctx, req); err != nil {
		return nil, err
	}
	return &Group{config: config}, nil
}

// add starts n servers concurrently, in the role that template describes. Those that start join the
// group even if others fail.
func (g *Group) add(ctx context.Context, n int, template spec) error {
	servers := make([]*Server, n)
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		spec := template
		spec.Config = g.config
		wg.Go(func() { servers[i], errs[i] = startServer(ctx, spec) })
	}
	wg.Wait()

	for _, s := range servers {
		if s != nil {
			g.servers = append(g.servers, s)
		}
	}
	if err := cmp.Or(errs...); err != nil { // the others are usually the same
		return fmt.Errorf("redistest: starting servers (%s): %w", g.config.Kind, err)
	}
	return nil
}

// Servers returns the servers. The caller must not modify the slice.
func (g *Group) Servers() []*Server { return g.servers }

// Addrs returns the servers' addresses, in the same order as [Group.Servers].
func (g *Group) Addrs() []string { return Addrs(g.servers) }

// Addrs returns the addresses of servers.
func Addrs(servers []*Server) []string {
	addrs := make([]string, len(servers))
	for i, s := range servers {
		addrs[i] = s.Addr()
	}
	return addrs
}

// String describes the group, as in "3 x redis 8.0.2 (containers)".
func (g *Group) String() string {
	if len(g.servers) == 0 {
		return "no servers"
	}
	return fmt.Sprintf("%d x %s (%s)", len(g.servers), g.servers[0].version, g.config.Kind)
}

// Close stops the servers and removes their data. Later calls wait until the first has returned, and return nil.
func (g *Group) Close() error {
	g.closeMu.Lock()
	defer g.closeMu.Unlock()

	errs := make([]error, len(g.servers))
	var wg sync.WaitGroup
	for i, s := range g.servers {
		wg.Go(func() { errs[i] = s.close() })
	}
	wg.Wait()
	g.servers = nil
	return errors.Join(errs...)
}
