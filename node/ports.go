package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/node/blocking"
	"github.com/ringfort/ringfort/node/connlimit"
	"github.com/ringfort/ringfort/node/console"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/httpapi"
	"github.com/ringfort/ringfort/node/metrics"
	"github.com/ringfort/ringfort/node/portmux"
	"github.com/ringfort/ringfort/node/ports/shardclock"
	"github.com/ringfort/ringfort/node/resp"
	"github.com/ringfort/ringfort/node/resp/advisorylock"
	"github.com/ringfort/ringfort/node/resp/pubsub"
	"github.com/ringfort/ringfort/node/resp/sentinel"
	"github.com/ringfort/ringfort/node/resp/topology"
	"github.com/ringfort/ringfort/node/userlimit"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// The names of the ports, which are also their flags without "-listen".
const (
	httpPort          = "http"
	redisPort         = "redis"
	redisClusterPort  = "redis-cluster"
	redisSentinelPort = "redis-sentinel"
)

const httpTooManyClients = "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Type: application/problem+json\r\n\r\n" +
	`{"title":"Service Unavailable","status":503,"code":"unavailable","outcome":"not-applied","detail":"this node has too many client connections; use another node"}`

// ports are the listeners of the HTTP API and the Redis protocol. The zero value has none.
type ports struct {
	n                    *Node
	listeners            map[string]*connlimit.Listener
	redisAddress         string
	redisClusterAddress  string
	redisSentinelAddress string

	executor *executor.Executor
	http     *httpapi.Server
	console  *console.Console
	redis    *resp.Server
	refusals resp.SizeRefusals
	broker   *pubsub.Broker
	queues   *blocking.Server
	waits    *blocking.Client
	locks    *advisorylock.Locks // a node without ports hosts them too

	directory *topology.Directory
	sentinel  *sentinel.Monitor
}

// listenPorts binds the configured ports, so that an address in use is found before the logs are replayed.
func listenPorts(n *Node) (*ports, error) {
	p := &ports{n: n, listeners: make(map[string]*connlimit.Listener)}
	_, limit := n.connectionBudget()
	budget := connlimit.New(limit)
	for _, port := range []struct{ name, address, refusal string }{
		{httpPort, n.cfg.HTTPListen, httpTooManyClients},
		{redisPort, n.cfg.RedisListen, resp.TooManyClients},
		{redisClusterPort, n.cfg.RedisClusterListen, resp.TooManyClients},
		{redisSentinelPort, n.cfg.RedisSentinelListen, resp.TooManyClients},
	} {
		if port.address == "" {
			continue
		}
		l, err := n.deps.Listen(port.address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("listen on %s: %w", port.address, cannotListen(err, "--"+port.name+"-listen")), p.abandon())
		}
		if n.security != nil {
			port.refusal = "" // it would precede the TLS handshake
		}
		p.listeners[port.name] = budget.Listen(l, port.refusal)
	}
	if l := p.listeners[redisPort]; l != nil {
		p.redisAddress = cmp.Or(n.cfg.AdvertiseRedis, adminAddress(n.cfg.RedisListen, l.Addr(), n.self.Address))
	}
	if l := p.listeners[redisClusterPort]; l != nil {
		p.redisClusterAddress = cmp.Or(n.cfg.AdvertiseRedisCluster, adminAddress(n.cfg.RedisClusterListen, l.Addr(), n.self.Address))
	}
	if l := p.listeners[redisSentinelPort]; l != nil {
		p.redisSentinelAddress = cmp.Or(n.cfg.AdvertiseRedisSentinel, adminAddress(n.cfg.RedisSentinelListen, l.Addr(), n.self.Address))
	}
	return p, nil
}

// connectionBudget returns the limits of the gRPC port, and the limit of the other ports together. If
// any of those is enabled, they get half of the connections that files and memory allow for clients.
func (n *Node) connectionBudget() (grpc portmux.Limits, others int) {
	grpc = connectionLimits(n.deps.OpenFiles)
	grpc.MaxClients = min(grpc.MaxClients, max(usualClientConns, affordableConns(n.deps.Memory)))
	if cmp.Or(n.cfg.HTTPListen, n.cfg.RedisListen, n.cfg.RedisClusterListen, n.cfg.RedisSentinelListen) != "" {
		others = grpc.MaxClients / 2
		grpc.MaxClients -= others
	}
	return grpc, others
}

// abandon closes the listeners of a node that could not start.
func (p *ports) abandon() (err error) {
	for _, l := range p.listeners {
		err = errors.Join(err, l.Close())
	}
	return err
}

// listener returns nil for a port that is disabled.
func (p *ports) listener(name string) net.Listener {
	if l := p.listeners[name]; l != nil {
		return l
	}
	return nil
}

// prepare does what can fail before serving.
func (p *ports) prepare() (err error) {
	n := p.n
	p.queues = blocking.NewServer(blocking.ServerOptions{Self: n.self.ID, Map: n.maps.Map, Group: p.localGroup, Memory: n.kv.Memory()})
	p.locks = advisorylock.New(advisorylock.Options{Self: n.self.ID, Host: p.leaderOf, Dial: n.pool.Ready})
	peers := portPeers{n}
	p.directory = topology.NewDirectory(topology.Options{
		Self: n.self.ID, Map: n.maps.Map, Live: peers.live, Ask: peers.leaderships, Hint: n.kv.Leader, Learn: n.kv.PushLeader, Now: n.deps.Clock.Mono,
	})
	p.sentinel = sentinel.New(sentinel.Options{
		Self: n.self.ID, Names: n.cfg.RedisSentinelNames, Map: n.maps.Map, Topology: p.directory.Current, Exchange: peers.exchangeMasters,
		Clock: n.deps.Clock, Logger: n.log, Ready: func() bool { return p.notReady() == "" },
		ElectionTimeout: func() time.Duration { return n.settings.Current().ElectionTimeout },
	})
	if len(p.listeners) > 0 {
		p.executor, err = executor.New(executor.Options{
			Self: n.self.ID, Map: n.maps.Map, Local: n.kv, Peers: portPeers{n}, Guard: portGuard{n}, Clock: n.deps.Clock, Random: n.deps.Random,
			SyncTime: p.syncTime,
		})
		if err == nil && cmp.Or(n.cfg.RedisListen, n.cfg.RedisClusterListen, n.cfg.RedisSentinelListen) != "" {
			p.broker = pubsub.New(pubsub.Options{Self: n.self.ID, Map: n.maps.Map, Dial: n.pool.Fresh, Memory: p.executor.Memory(), Logger: n.log})
		}
	}
	return err
}

func (p *ports) syncTime() time.Duration {
	if store := p.n.Store(); store != nil {
		return store.SyncTime()
	}
	return 0
}

// localGroup returns this node's replica for a slot, even if the shard map lags behind a split.
func (p *ports) localGroup(slot shardmap.Slot) (*raftstore.Group, bool) {
	g, here := dataShards{n: p.n}.LocalFor(slot)
	if !here {
		return nil, false
	}
	return p.n.store.Load().Group(g.Record().Shard)
}

func (p *ports) leaderOf(key []byte) shardmap.NodeID {
	record, _ := p.n.maps.Map().Lookup(shardmap.SlotOf(key))
	return p.n.kv.Leader(record.Shard).Node
}

// tracked is listener with the connections counted for their users.
func (p *ports) tracked(name string) net.Listener {
	l := p.listener(name)
	if l == nil {
		return nil
	}
	return p.n.limits.users.Listen(l, userlimit.Port{Name: name, Crowded: p.listeners[name].Crowded})
}

func (p *ports) serve() {
	n := p.n
	shardClock := shardclock.New(n.deps.Clock, portPeers{n}.shardTime)
	if l := p.tracked(httpPort); l != nil {
		advertised, _, _ := net.SplitHostPort(n.self.Address) // it was validated
		bound, _, _ := net.SplitHostPort(n.cfg.HTTPListen)
		admin := newConsoleAdmin(n)
		p.console = console.New(console.Options{
			Admin: adminv1.NewAdminClient(admin), Settings: adminv1.NewSettingsClient(admin), Clients: adminv1.NewClientsClient(admin),
			Gate: n.access, Executor: p.executor, ShardTime: shardClock.Now, Node: n.self.Name,
		})
		p.http = httpapi.Start(httpapi.Options{
			Listener: l, TLS: n.security.AdminTLS(), Executor: p.executor, Console: p.console, NotReady: p.notReady, Logger: n.log,
			Hosts: slices.Concat([]string{advertised, cmp.Or(bound, advertised)}, n.cfg.HTTPAllowedHosts), Origins: n.cfg.HTTPAllowedOrigins,
			Owners: p.owners(), ShardTime: shardClock.Now,
		})
	}
	plain, cluster, sentinelPort := p.tracked(redisPort), p.tracked(redisClusterPort), p.tracked(redisSentinelPort)
	if plain != nil || cluster != nil || sentinelPort != nil {
		_, maxClients := n.connectionBudget()
		p.waits = blocking.NewClient(blocking.ClientOptions{Local: p.queues, Dial: n.pool.Ready, Hint: n.kv.Leader, Learn: n.kv.PushLeader})
		p.redis = resp.Start(resp.Options{
			Refusals: &p.refusals,
			Plain:    plain, Cluster: cluster, TLS: n.security.AdminTLS(), RequireAuth: n.identifies(), ParallelPipelines: n.parallelPipelines,
			Executor: p.executor, ShardTime: shardClock.Now, Self: n.self.ID, Version: n.deps.Version, Seed: n.deps.Clock.WallMicros(), Logger: n.log,
			Broker: p.broker, Waits: p.waits, Locks: p.locks, SentinelPort: sentinelPort,
			Directory: p.directory, Sentinel: p.sentinel, SystemMemory: n.deps.Memory, MaxClients: maxClients, RefusedClients: p.refusedRedisClients,
		})
	}
	for _, c := range p.connections() {
		n.log.Info("serving clients", "port", c.Port, "address", p.listeners[c.Port].Addr().String())
	}
}

// runSentinel runs on nodes without Redis ports too, since they vote on whether a master has failed.
func (p *ports) runSentinel(ctx context.Context) {
	var clients sentinel.Clients
	if p.redis != nil {
		clients = p.redis.SentinelClients()
	}
	p.sentinel.Run(ctx, clients)
}

// notReady says why clients should use another node. Unlike the admin listener's readiness, it
// includes the cluster version that the ports need, and does not look at every replica.
func (p *ports) notReady() string {
	n := p.n
	switch problem, phase := n.security.Problem(n.now()), n.phase(); {
	case problem != "":
		return problem
	case phase != phaseServing:
		return "its phase is " + phase
	case !feature.Ports.EnabledAt(n.maps.Map().Level()):
		return feature.Ports.Requirement()
	}
	return ""
}

// shutdown lets requests finish until ctx ends.
func (p *ports) shutdown(ctx context.Context) error {
	defer p.queues.Close()
	if p.executor == nil {
		return nil
	}
	var running errgroup.Group
	if p.http != nil {
		running.Go(func() error { return p.http.Shutdown(ctx) })
		running.Go(func() error { p.console.Close(); return nil })
	}
	if p.redis != nil {
		running.Go(func() error {
			defer p.broker.Close(ctx)
			defer p.waits.Close()
			return p.redis.Shutdown(ctx)
		})
	}
	return errors.Join(running.Wait(), p.executor.Close())
}

func (p *ports) connections() (all []metrics.PortConnections) {
	for _, name := range slices.Sorted(maps.Keys(p.listeners)) {
		open, refused := p.listeners[name].Counts()
		all = append(all, metrics.PortConnections{Port: name, Open: open, Refused: refused})
	}
	return all
}

func (p *ports) refusedRedisClients() (refused int64) {
	for _, c := range p.connections() {
		if c.Port != httpPort {
			refused += c.Refused
		}
	}
	return refused
}
