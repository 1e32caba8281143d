package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"google.golang.org/grpc/health"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/auth/security"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/config/settings"
	"github.com/ringfort/ringfort/node/control"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/node/data/forward"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/ports"
	"github.com/ringfort/ringfort/node/status"
	"github.com/ringfort/ringfort/node/status/cpuload"
	"github.com/ringfort/ringfort/node/status/serving"
	"github.com/ringfort/ringfort/node/status/slowlog"
	"github.com/ringfort/ringfort/node/status/traffic"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Node is one server. Its methods may be called once Started is closed.
//
// Only New and the goroutine of Run write its fields. Each component gets what it needs when it is built.
type Node struct {
	cfg  config.Config // as at the start; settings has the live ones
	deps Deps
	log  *slog.Logger
	now  func() time.Time // by deps.Clock

	started chan struct{}
	failed  chan error // capacity 1: why the node must stop by itself
	crashed bool       // the stop has no grace
	closers closers

	// These exist from New on.
	maps      *maps.Holder
	gate      *access.Gate
	security  *security.Guard // nil without TLS
	guard     *auth.Guard
	probes    *status.Probes
	addresses *peers.AddressTable
	changed   *wake.Broadcast // this node's membership, or the system shard's leader
	pace      slownode.Meter
	cpu       *cpuload.Meter
	slowNodes slownode.Board
	serving   serving.Monitor

	// These are opened before or with the store.
	self        shardmap.Node // complete once gossip has started
	dir         *identity.Dir
	generations *generation.Tracker
	table       *auth.Table
	settings    *settings.Live
	local       *replicas.Local
	pool        *peers.Pool
	forwarder   *forward.Client
	network     *transport.Network
	slow        *slowlog.Log
	kv          *kvserver.Server
	traffic     *traffic.Recorder

	// These need the store or gossip.
	gossip     Gossip
	syncer     *maps.Syncer
	replicas   *replicas.Service
	agent      *membership.Agent
	ports      *ports.Ports
	observer   *control.Observer
	controller *controller.Controller
	backups    *backupjob.Job
	health     *health.Server

	servingView *serving.View
	healthy     bool // the status in health; once the node has started, only the store's timer uses it
}

// New checks the configuration and reads the certificates it names. It opens and
// starts nothing.
func New(cfg config.Config, deps Deps) (*Node, error) {
	if err := deps.validate(); err != nil {
		return nil, err
	}
	if deps.Logger == nil {
		deps.Logger = slog.New(slog.DiscardHandler)
	}
	deps.NewestLevel = cmp.Or(deps.NewestLevel, shardmap.NewestLevel)
	n := &Node{
		cfg: cfg, deps: deps, log: deps.Logger,
		now:       func() time.Time { return time.UnixMicro(int64(deps.Clock.WallMicros())) },
		started:   make(chan struct{}),
		failed:    make(chan error, 1),
		maps:      maps.NewHolder(deps.Logger),
		probes:    status.NewProbes(deps.Version),
		addresses: new(peers.AddressTable),
		changed:   new(wake.Broadcast),
	}
	n.cpu = cpuload.New(n.deps.cpuTime, n.deps.availableCores)
	n.gate = access.New(access.Options{Identifies: cfg.Identifies(), Now: n.now, Logger: n.log})
	var err error
	if n.security, err = loadCertificates(&cfg, &deps, n.gate.Tokens); err != nil {
		return nil, err
	}
	budget, _ := n.connectionBudget()
	n.guard = auth.NewGuard(auth.Options{
		Config: &n.cfg, Gate: n.gate, Map: n.maps.Map, Security: n.security, Audit: deps.Audit, MaxClients: budget.MaxClients, Clock: deps.Clock, Logger: n.log,
		Memory: func() *clientmem.Pool { return n.kv.Memory() }, // the data service needs the guard, so it comes later
	})
	return n, nil
}

// ErrCrash as the cause of Run's context makes the node stop without any grace,
// as a crash would, but with everything closed: for tests, and after Fatal.
var ErrCrash = errors.New("crash")

// Run starts the node, serves until ctx ends, and stops. The error is nil after a
// stop that was asked for. It can be called once.
func (n *Node) Run(ctx context.Context) error {
	if err := n.start(ctx); errors.Is(err, errNoSpaceYet) {
		n.log.Info("the node was stopped during startup", "reason", err)
		return nil
	} else if err != nil {
		return err
	}
	var failure error
	select {
	case <-ctx.Done():
	case failure = <-n.failed:
		n.log.Error("the node is stopping because of an error", "error", failure)
	}
	stale := errors.Is(failure, generation.ErrStale) // it must not serve or vote a moment longer
	return errors.Join(failure, n.stop(stale || errors.Is(context.Cause(ctx), ErrCrash)))
}

// fail makes Run end with err; the first one counts.
func (n *Node) fail(err error) {
	select {
	case n.failed <- err:
	default:
	}
}

// Started is closed when the node answers.
func (n *Node) Started() <-chan struct{} { return n.started }

// Self is this node's entry.
func (n *Node) Self() shardmap.Node { return n.self }

// Map is the newest shard map the node holds, nil while there is none.
func (n *Node) Map() *shardmap.Map { return n.maps.Map() }

// Store is the node's replicas, for tests and measurements.
func (n *Node) Store() *raftstore.Store { return n.local.Store() }

// IsSlow reports whether a node is marked as slow. It takes no lock, and may be called from New on.
func (n *Node) IsSlow(id shardmap.NodeID) bool { return n.slowNodes.Cause(id) != "" }

// Parts are the components through which tests steer a running node.
type Parts struct {
	Maps     *maps.Holder
	Local    *replicas.Local
	Replicas *replicas.Service
	KV       *kvserver.Server
	Ports    *ports.Ports
	Guard    *auth.Guard
}

// Parts returns the node's components, for tests.
func (n *Node) Parts() Parts { return Parts{n.maps, n.local, n.replicas, n.kv, n.ports, n.guard} }
