package cli

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

type node struct {
	addr   string // the host, port and database, or the path of the socket; with Sentinel, also the primary's name
	client redis.UniversalClient

	sentinel *redis.FailoverOptions // nil unless the URL is Sentinel's
}

func (a *app) newNode(ctx context.Context, u *url.URL) (node, error) {
	certs := &certificates{files: a.tls.overrideFrom(u), reader: &a.files, report: a.reportReload}
	scheme, topology, _ := strings.Cut(u.Scheme, "+")
	u.Scheme = strings.Replace(scheme, "valkey", "redis", 1) // go-redis knows neither valkey nor valkeys
	if err := checkNothingIsIgnored(topology, u); err != nil {
		return node{}, err
	}
	if err := certs.files.check(u); err != nil {
		return node{}, err
	}
	if err := certs.load(ctx); err != nil {
		return node{}, err
	}

	n, err := openNode(topology, u, certs, cmp.Or(a.options.Timeout, defaultTimeout))
	n.addr = u.Host + u.Path
	if n.sentinel != nil {
		n.addr = n.sentinel.MasterName + " via Sentinel " + n.addr
	}
	return n, err
}

// checkNothingIsIgnored rejects a URL if go-redis would ignore a part of it that says where the locks are. Like
// errInvalidURL, its errors quote nothing.
func checkNothingIsIgnored(topology string, u *url.URL) error {
	isSocket := u.Scheme == "unix"
	databases := u.Query()["db"]
	if path := strings.Trim(u.Path, "/"); path != "" && !isSocket {
		databases = append(databases, path)
	}
	databases = slices.Compact(databases)

	switch {
	case len(databases) > 1:
		return errors.New("the URL names more than one database; keep the one that your programs use")
	case topology == "cluster" && len(databases) == 1 && databases[0] != "0":
		return errors.New("on a cluster, this command can use only database 0, " +
			"so it cannot share locks with programs that use another")
	case len(slices.Compact(u.Query()["master_name"])) > 1:
		return errors.New("the URL has more than one master_name; keep the one that your programs use")
	case !isSocket && u.Hostname() == "": // go-redis would use localhost, so each machine would have its own locks
		return errors.New("the address has no host; check for an unset variable, and put a host before the port " +
			"and any parameters")
	case isSocket && u.Host != "":
		return errors.New("a socket's URL cannot have a host; write three slashes, as in unix:///run/redis.sock")
	default:
		return nil
	}
}

// openNode returns a node whose go-redis client leaves retries to redlatch, and so reports a dead node at once.
func openNode(topology string, u *url.URL, certs *certificates, timeout time.Duration) (node, error) {
	const (
		dialOnce  = 1 // despite its name, DialerRetries counts the first attempt too
		noRetries = -1
	)

	hasFiles := certs.files != tlsFiles{}

	switch topology {
	case "":
		opts, err := redis.ParseURL(u.String())
		if err != nil {
			return node{}, errInvalidURL
		}
		opts.ContextTimeoutEnabled = true
		opts.DialerRetries, opts.MaxRetries = dialOnce, noRetries
		opts.DialTimeout, opts.ReadTimeout = timeout, timeout
		if hasFiles {
			opts.Dialer = certs.dialer(opts.TLSConfig, timeout)
		}
		return node{client: redis.NewClient(opts)}, nil

	case "sentinel":
		opts, err := parseSentinelURL(u)
		if err != nil {
			return node{}, errInvalidURL
		}
		if opts.MasterName == "" {
			return node{}, errors.New("a Sentinel URL needs the parameter master_name")
		}
		if opts.RouteByLatency || opts.RouteRandomly { // NewFailoverClient would panic
			return node{}, errors.New("locks need the primary, so remove route_by_latency and route_randomly")
		}
		opts.ContextTimeoutEnabled = true
		opts.DialerRetries, opts.MaxRetries = dialOnce, noRetries

		// The client leaves a failed Sentinel only if its tries there end within DialTimeout; see package goredis.
		// DialTimeout therefore has room for two tries and for the primary, and the Dialer limits each connection.
		opts.DialTimeout = 3 * timeout
		opts.Dialer = certs.dialer(opts.TLSConfig, timeout)

		// A hung Sentinel must not use up a call's whole timeout. WithTimeout still gives the primary all of it.
		opts.ReadTimeout = timeout / 3
		return node{client: redis.NewFailoverClient(opts).WithTimeout(timeout), sentinel: opts}, nil

	case "cluster":
		opts, err := redis.ParseClusterURL(u.String())
		if err != nil {
			return node{}, errInvalidURL
		}
		opts.ContextTimeoutEnabled = true
		opts.DialerRetries, opts.MaxRetries = dialOnce, noRetries
		opts.DialTimeout, opts.ReadTimeout = timeout, timeout
		if hasFiles { // with a Dialer in opts itself, package goredis would cut reloads of the slot map short
			opts.NewClient = func(server *redis.Options) *redis.Client {
				server.Dialer = certs.dialer(server.TLSConfig, timeout)
				return redis.NewClient(server)
			}
		}
		return node{client: redis.NewClusterClient(opts)}, nil

	default:
		return node{}, errors.New("the URL's scheme has an unknown suffix; expected +sentinel or +cluster")
	}
}

// parseSentinelURL also accepts the parameter tls_verify_node_host, which go-redis knows only for a cluster.
func parseSentinelURL(u *url.URL) (*redis.FailoverOptions, error) {
	const parameter = "tls_verify_node_host"

	query := u.Query()
	verifiesEachHost, err := strconv.ParseBool(query.Get(parameter))
	if err == nil && u.Scheme == "rediss" { // otherwise go-redis rejects the parameter, as it does for a cluster
		query.Del(parameter)
		u.RawQuery = query.Encode()
	}

	opts, err := redis.ParseFailoverURL(u.String())
	if err == nil && verifiesEachHost {
		opts.TLSConfig.ServerName = "" // each connection then uses the host that it dials
	}
	return opts, err
}

type discardLogger struct{}

func (discardLogger) Printf(context.Context, string, ...any) {}
