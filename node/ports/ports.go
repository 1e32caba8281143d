package ports

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/auth/security"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/config/settings"
	"github.com/ringfort/ringfort/node/data/blocking"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/executor/removals"
	"github.com/ringfort/ringfort/node/data/keepalive"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/namespaces"
	"github.com/ringfort/ringfort/node/data/namespaces/leasetimers"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/ports/console"
	"github.com/ringfort/ringfort/node/ports/etcd"
	"github.com/ringfort/ringfort/node/ports/httpapi"
	"github.com/ringfort/ringfort/node/ports/keyspaceapi"
	"github.com/ringfort/ringfort/node/ports/namespaceadmin"
	"github.com/ringfort/ringfort/node/ports/resp"
	"github.com/ringfort/ringfort/node/ports/resp/advisorylock"
	"github.com/ringfort/ringfort/node/ports/resp/notify"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
	"github.com/ringfort/ringfort/node/ports/resp/sentinel"
	"github.com/ringfort/ringfort/node/ports/resp/topology"
	"github.com/ringfort/ringfort/node/ports/shardclock"
	"github.com/ringfort/ringfort/node/status/metrics"
	"github.com/ringfort/ringfort/node/status/serving"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure the ports.
type Options struct {
	Self      shardmap.Node
	Config    *config.Config
	Settings  *settings.Live
	Listeners *Listeners
	Dir       *identity.Dir
	Maps      *maps.Holder
	Replicas  *replicas.Local
	Groups    func() []*group.Group
	SyncTime  func() time.Duration
	KV        *kvserver.Server
	KeepAlive *keepalive.Service
	Gate      *access.Gate
	Guard     *auth.Guard
	Security  *security.Guard // nil without TLS
	Pool      *peers.Pool
	Forwarder executor.Peers
	Members   func() []gossip.Member     // the live nodes
	Slow      func(shardmap.NodeID) bool // whether a node is marked as slow, or has faulty links
	Poll      func(context.Context, []shardmap.Node) []peers.Status
	Verdict   func() serving.Verdict
	Led       func(shardmap.Record) bool // whether this node reaches a leader of a shard
	DiskFull  func() bool
	Evictions func(database.Number) (keys uint64, wholeDatabase bool)
	Version   string
	Memory    uint64 // what the process may use, or 0
	Clock     clock.Clock
	Random    io.Reader
	Logger    *slog.Logger
}

// Ports serves the HTTP API, the console and the Redis protocol.
type Ports struct {
	o Options

	executor *executor.Executor
	removals *removals.Ledger
	keyspace *keyspaceapi.Server
	http     *httpapi.Server
	console  *console.Console
	redis    *resp.Server
	refusals resp.SizeRefusals
	broker   *pubsub.Broker
	notifier *notify.Notifier
	queues   *blocking.Server
	waits    *blocking.Client
	locks    *advisorylock.Locks // a node without ports hosts them too

	namespaces *namespaces.Client
	leases     *leasetimers.Timers // a node without the port has them too
	etcd       *etcd.Server

	shardClock *shardclock.Clock
	directory  *topology.Directory
	sentinel   *sentinel.Monitor

	notPrimary chan error // from CheckRole to DropSubscribers
}

// New builds what the ports share. It accepts no clients yet.
func New(o Options) (p *Ports, err error) {
	p = &Ports{o: o, notPrimary: make(chan error, 1)}
	p.queues = blocking.NewServer(blocking.ServerOptions{Self: o.Self.ID, Map: o.Maps.Map, Group: o.Replicas.ForSlot, Memory: o.KV.Memory()})
	p.locks = advisorylock.New(advisorylock.Options{Self: o.Self.ID, Host: p.leaderOf, Leaders: o.KV.Leaders(), Dial: o.Pool.Ready})
	p.directory = topology.NewDirectory(topology.Options{
		Self: o.Self.ID, Map: o.Maps.Map, Live: p.Live, Ask: p.leaderships, Hint: o.KV.Leader, Learn: o.KV.PushLeader, Now: o.Clock.Mono,
	})
	p.sentinel = sentinel.New(sentinel.Options{
		Self: o.Self.ID, Names: o.Config.RedisSentinelNames, Map: o.Maps.Map, Topology: p.directory.Current, Exchange: p.exchangeMasters,
		Clock: o.Clock, Logger: o.Logger, Slow: o.Slow, Verdict: p.o.Verdict, Purpose: p.purpose,
		ElectionTimeout: func() time.Duration { return o.Settings.Current().ElectionTimeout },
	})
	p.removals = removals.New(p.otherLedgers)
	p.executor, err = executor.New(executor.Options{
		Self: o.Self.ID, Map: o.Maps.Map, Local: o.KV, Peers: o.Forwarder, Guard: o.Guard, Clock: o.Clock, Random: o.Random,
		SyncTime: o.SyncTime, Removals: p.removals,
	})
	if err != nil {
		return nil, err
	}
	p.namespaces = namespaces.New(p.executor, func() int64 { return o.Settings.Current().NamespaceQuota })
	p.leases = leasetimers.New(leasetimers.Options{
		Map: o.Maps.Map, Groups: o.Groups, ForSlot: o.Replicas.ForSlot, NotPrimary: o.Guard.NotPrimary, Clock: o.Clock.Boot, Logger: o.Logger,
	})
	p.shardClock = shardclock.New(o.Clock, p.ShardTime)
	p.keyspace = keyspaceapi.New(p.executor, o.KV, p.shardClock.Now)
	if cmp.Or(o.Config.RedisListen, o.Config.RedisClusterListen, o.Config.RedisSentinelListen) != "" {
		p.broker = pubsub.New(pubsub.Options{Self: o.Self.ID, Map: o.Maps.Map, Dial: o.Pool.Fresh, Memory: p.executor.Memory(), Logger: o.Logger})
		p.notifier = p.newNotifier()
	}
	return p, nil
}

// Keyspace returns the gRPC service for scans and watches across all shards.
func (p *Ports) Keyspace() kvv1.KeyspaceServer { return p.keyspace }

// Namespaces returns the client of the etcd namespaces.
func (p *Ports) Namespaces() *namespaces.Client { return p.namespaces }

// NamespaceAdmin returns the gRPC service that manages etcd namespaces.
func (p *Ports) NamespaceAdmin() *namespaceadmin.Service {
	return &namespaceadmin.Service{Executor: p.executor, Namespaces: p.namespaces}
}

func (p *Ports) leaderOf(key []byte) shardmap.NodeID {
	record, _ := p.o.Maps.Map().Lookup(shardmap.SlotOf(key))
	return p.o.KV.Leader(record.Shard).Node
}

// tracked is listener with the connections counted for their users.
func (p *Ports) tracked(name string) net.Listener {
	l := p.o.Listeners.listener(name)
	if l == nil {
		return nil
	}
	return p.o.Guard.Users().Listen(l, userlimit.Port{Name: name, Crowded: p.o.Listeners.byName[name].Crowded})
}

// Serve begins to accept clients. registerAdmin supplies the admin services that the console and CONFIG SET call.
func (p *Ports) Serve(registerAdmin func(grpc.ServiceRegistrar)) {
	admin := &consoleAdmin{self: p.o.Self.ID, maps: p.o.Maps, guard: p.o.Guard, kv: p.o.KV, pool: p.o.Pool, methods: make(map[string]handler)}
	registerAdmin(admin)
	if l := p.tracked(httpPort); l != nil {
		advertised, _, _ := net.SplitHostPort(p.o.Self.Address) // it was validated
		bound, _, _ := net.SplitHostPort(p.o.Config.HTTPListen)
		outside, _, _ := net.SplitHostPort(p.o.Listeners.httpAddress)
		p.console = console.New(console.Options{
			Admin: adminv1.NewAdminClient(admin), Settings: adminv1.NewSettingsClient(admin), Clients: adminv1.NewClientsClient(admin),
			Quotas: adminv1.NewQuotasClient(admin), Maintenance: adminv1.NewMaintenanceClient(admin), Namespaces: adminv1.NewNamespacesClient(admin),
			Gate: p.o.Gate, Executor: p.executor, ShardTime: p.shardClock.Now, Node: p.o.Self.Name, Reports: p.reports,
		})
		p.http = httpapi.Start(httpapi.Options{
			Listener: l, TLS: p.o.Security.AdminTLS(), Executor: p.executor, Console: p.console, Verdict: p.o.Verdict, Logger: p.o.Logger,
			Hosts: slices.Concat([]string{advertised, cmp.Or(bound, advertised), outside}, p.o.Config.HTTPAllowedHosts), Origins: p.o.Config.HTTPAllowedOrigins,
			Owners: p.owners(), ShardTime: p.shardClock.Now,
		})
	}
	plain, cluster, sentinelPort := p.tracked(redisPort), p.tracked(redisClusterPort), p.tracked(redisSentinelPort)
	if plain != nil || cluster != nil || sentinelPort != nil {
		p.waits = blocking.NewClient(blocking.ClientOptions{Local: p.queues, Dial: p.o.Pool.Ready, Leaders: p.o.KV.Leaders()})
		p.redis = resp.Start(resp.Options{
			Notifier: p.notifier, MayRead: p.mayRead,
			SetNotifications: func(ctx context.Context, classes string) error { return p.setNotifications(ctx, admin, classes) },
			DividesDeletes:   func() bool { return p.o.Settings.Current().RedisDivideDeletes },
			HidesSentinel:    func() bool { return p.o.Settings.Current().RedisHideSentinel },

			Refusals: &p.refusals,
			Plain:    plain, Cluster: cluster, TLS: p.o.Security.AdminTLS(), RequireAuth: p.o.Config.Identifies(), ParallelPipelines: p.parallelPipelines,
			Executor: p.executor, ShardTime: p.shardClock.Now, Self: p.o.Self.ID, Version: p.o.Version, Seed: p.o.Clock.WallMicros(), Logger: p.o.Logger,
			Broker: p.broker, Waits: p.waits, Locks: p.locks, SentinelPort: sentinelPort, NotPrimary: p.o.Guard.NotPrimary,
			Directory: p.directory, Sentinel: p.sentinel, SystemMemory: p.o.Memory, MaxClients: p.o.Listeners.maxClients, RefusedClients: p.o.Listeners.refusedRedisClients,
			Evictions: p.o.Evictions,
		})
	}
	if l := p.tracked(etcdPort); l != nil {
		p.etcd = etcd.Start(p.etcdOptions(l))
	}
	for _, c := range p.o.Listeners.Connections() {
		p.o.Logger.Info("serving clients", "port", c.Port, "address", p.o.Listeners.byName[c.Port].Addr().String())
	}
}

// RunSentinel runs on nodes without Redis ports too, since they vote on whether a master has failed.
func (p *Ports) RunSentinel(ctx context.Context) {
	var clients sentinel.Clients
	if p.redis != nil {
		clients = p.redis.SentinelClients()
	}
	p.sentinel.Run(ctx, clients)
}

// Shutdown lets requests finish until ctx ends.
func (p *Ports) Shutdown(ctx context.Context) error {
	defer p.queues.Close()
	p.keyspace.Stop()
	var running errgroup.Group
	if p.http != nil {
		running.Go(func() error { return p.http.Shutdown(ctx) })
		running.Go(func() error { p.console.Close(); return nil })
	}
	if p.etcd != nil {
		running.Go(func() error { return p.etcd.Shutdown(ctx) })
	}
	if p.redis != nil {
		running.Go(func() error {
			defer p.broker.Close(ctx)
			defer p.notifier.Close()
			defer p.waits.Close()
			return p.redis.Shutdown(ctx)
		})
	}
	return errors.Join(running.Wait(), p.executor.Close())
}

// owners lets a port renew and release ephemeral keys on all nodes.
func (p *Ports) owners() *keepalive.Cluster {
	return &keepalive.Cluster{
		Self: p.o.Self.ID, Local: p.o.KeepAlive, Map: p.o.Maps.Map, Peer: p.o.Pool.Ready, Leaders: p.o.KV.Leaders(),
		Do: func(ctx context.Context, ops []*kvv1.Operation) []*kvv1.Answer {
			return p.executor.Do(ctx, ops, executor.Mode{})
		},
	}
}

func (p *Ports) parallelPipelines(user string) bool {
	return p.o.Settings.Current().ParallelPipelinesFor(user)
}

// Resign gives up this node's roles as a Sentinel master before it stops.
func (p *Ports) Resign(ctx context.Context) { p.sentinel.Resign(ctx) }

// RegisterPeerServices registers what the ports of other nodes call.
func (p *Ports) RegisterPeerServices(server grpc.ServiceRegistrar) {
	peerv1.RegisterBlockingServer(server, p.queues)
	peerv1.RegisterEtcdLeasesServer(server, leasetimers.Service{Timers: p.leases})
	peerv1.RegisterRemovalsServer(server, p.removals)
	peerv1.RegisterAdvisoryLocksServer(server, p.locks)
	if p.broker != nil {
		peerv1.RegisterPubSubServer(server, p.broker)
	}
}

// ledgerTimeout is how long a silent node delays the refusal of a write.
const ledgerTimeout = time.Second

// otherLedgers returns the removals of the other live nodes.
func (p *Ports) otherLedgers() (ledgers []peerv1.RemovalsClient) {
	for _, node := range p.Live() {
		if node != p.o.Self.ID {
			ledgers = append(ledgers, peerv1.NewRemovalsClient(p.o.Pool.To(node, ledgerTimeout, wire.MaybeSent)))
		}
	}
	return ledgers
}

// Connections returns the counts of each port, ordered by name.
func (p *Ports) Connections() []metrics.PortConnections { return p.o.Listeners.Connections() }

// Refusals returns the record of Redis commands that were too large.
func (p *Ports) Refusals() *resp.SizeRefusals { return &p.refusals }

// PubSub returns the figures of Redis subscriptions, which are zero without a Redis port.
func (p *Ports) PubSub() metrics.PubSub {
	if p.broker == nil {
		return metrics.PubSub{}
	}
	return metrics.PubSub(p.broker.Stats())
}

// ForgetShards drops what the ports keep for the shards that have left the map.
func (p *Ports) ForgetShards(gone func(shardmap.ShardID) bool) { p.executor.ForgetShards(gone) }
