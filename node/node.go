package node

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/backupjob"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/controller"
	"github.com/ringfort/ringfort/node/formation"
	"github.com/ringfort/ringfort/node/forward/stepstream"
	"github.com/ringfort/ringfort/node/identity"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/recovery"
	"github.com/ringfort/ringfort/node/security"
	"github.com/ringfort/ringfort/node/settings"
	"github.com/ringfort/ringfort/node/status/clockcheck"
	"github.com/ringfort/ringfort/node/status/slowlog"
	"github.com/ringfort/ringfort/node/status/traffic"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Node is one server. Its methods may be called once Started is closed.
type Node struct {
	cfg      config.Config // as at the start; settings has the live ones
	settings *settings.Live
	deps     Deps
	log      *slog.Logger
	security *security.Guard // nil without TLS

	self      shardmap.Node // complete once started
	startedAt time.Duration // by Clock.Mono
	restarted bool          // it was a member of a cluster when it started
	started   chan struct{}
	stopping  atomic.Bool
	failed    chan error // capacity 1: why the node must stop by itself
	loops     sync.WaitGroup
	stopLoops context.CancelFunc

	dir       *identity.Dir
	member    *formation.Member
	addresses *peers.AddressTable
	pool      *peers.Pool
	steps     *stepstream.Client
	batches   *stepstream.Client // apart from steps, which hold locks and must not wait for large answers
	network   *transport.Network
	store     atomic.Pointer[raftstore.Store] // nil until it is open
	kv        *kvserver.Server
	slow      *slowlog.Log
	traffic   *traffic.Recorder
	history   *traffic.Replicator
	cpu       cpuMeter

	clockCheck clockcheck.Checker

	gossip  Gossip
	servers *servers
	admin   *admin // nil when there is no admin listener
	ports   *ports
	seeds   *seeds
	maps    *mapHolder
	level   logLevel

	controller    *controller.Controller
	generations   *generation.Tracker
	verifications verifications
	backups       *backupjob.Job

	changed       broadcast     // membership or leadership of the system shard
	applied       chan struct{} // capacity 1: the system shard has applied something
	newReplica    chan struct{} // capacity 1: the store has started a replica on its own
	fetchWanted   chan struct{} // capacity 1: somebody shows a newer map
	compared      atomic.Bool   // see compareMaps
	removed       atomic.Bool   // others have taken this node out of the cluster
	access        *access.Gate
	limits        *clientLimits
	accessChanged chan struct{}                           // capacity 1: there is a newer table of who may do what
	registering   chan struct{}                           // capacity 1: held while this node changes who is registered, or the level
	lacking       atomic.Pointer[[]raftstore.Quarantined] // see noteLacking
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
	n := &Node{
		cfg: cfg, deps: deps, log: deps.Logger,
		started:     make(chan struct{}),
		failed:      make(chan error, 1),
		applied:     make(chan struct{}, 1),
		newReplica:  make(chan struct{}, 1),
		fetchWanted: make(chan struct{}, 1),
		registering: make(chan struct{}, 1),
		addresses:   new(peers.AddressTable),

		accessChanged: make(chan struct{}, 1),
	}
	n.access = n.newGate()
	n.limits = newClientLimits(n)
	n.verifications.n = n
	var err error
	n.security, err = newGuard(&cfg, &deps, n.access.Tokens)
	return n, err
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
func (n *Node) Store() *raftstore.Store { return n.store.Load() }

// clusterID is the cluster this node has started in; empty for none.
func (n *Node) clusterID() string { return n.dir.Identity().Cluster }

// wireClusterID is the cluster whose messages between replicas are let through:
// from the moment a plan is accepted, since the members start one after another.
func (n *Node) wireClusterID() string {
	if id := n.clusterID(); id != "" {
		return id
	}
	return n.dir.Plan().GetClusterId()
}

// group returns the running local replica of a shard, unless the map rules it out.
func (n *Node) group(id shardmap.ShardID) (*raftstore.Group, bool) {
	store := n.store.Load()
	if store == nil {
		return nil, false
	}
	g, runs := store.Group(id)
	if !runs || n.ruledOut(g.Record()) {
		return nil, false
	}
	return g, true
}

// ruledOut reports whether the map fences a shard (RC3) or has given its slots to another (RC6). A
// local replica of such a shard may be kept for a long time, but it must not serve or campaign.
func (n *Node) ruledOut(rec shardmap.Record) bool {
	m := n.maps.Map()
	return m.Fenced(rec) || recovery.Displaced(m, rec, func(id shardmap.ShardID) shardmap.Record {
		if g, runs := n.store.Load().Group(id); runs {
			return g.Record()
		}
		return shardmap.Record{}
	})
}

// nonce draws what tells this process's proposals from its predecessor's (L6).
func nonce(random io.Reader) (uint64, error) {
	var b [8]byte
	for {
		if _, err := io.ReadFull(random, b[:]); err != nil {
			return 0, kverr.New(kverr.Internal, "generate a nonce: %w", err)
		}
		if v := binary.BigEndian.Uint64(b[:]); v != 0 {
			return v, nil
		}
	}
}

// Gossip is what the node needs of gossip; *gossip.Gossip and the in-memory one
// of node/nodetest are such.
type Gossip interface {
	// Members are the live nodes of the own cluster and of none.
	Members() []gossip.Member
	// Changed delivers a notice after Members changed; it has one reader.
	Changed() <-chan struct{}
	// Join contacts gossip addresses and returns how many answered.
	Join(addresses []string) (int, error)
	// Address is where others gossip to this node.
	Address() string
	SetCluster(id string) error
	SetEpoch(epoch uint64)
	// SetKeys changes what gossip is encrypted with.
	SetKeys(keys [][]byte) error
	// Leave tells the others that this node stops, for at most the timeout; Close follows.
	Leave(timeout time.Duration) error
	Close() error
}

// Deps is the world as the node sees it. All are required unless a default is
// named.
type Deps struct {
	FS     vfs.FS
	Clock  clock.Clock
	Random io.Reader
	// Listen opens the gRPC listener.
	Listen func(address string) (net.Listener, error)
	// Dial opens raw connections to other nodes.
	Dial peers.Dialer
	// Resolver looks up the name that others are told; nil: nobody does.
	Resolver gossip.Resolver
	// StartGossip begins to gossip.
	StartGossip func(gossip.Options) (Gossip, error)
	// Fatal is told that the node must not go on (rule P10). In production it
	// ends the process; in tests it marks the node dead.
	Fatal func(error)
	// Logger; nil discards.
	Logger *slog.Logger
	// LogLevel is what Logger's handler asks; it can be changed while the node runs.
	// Nil: it cannot.
	LogLevel *slog.LevelVar
	// Audit gets who was refused, and what administrators do; nil: nobody does.
	Audit *AuditLog
	// Version is this build's, for status.
	Version string
	// NewestLevel is the highest level that this node says it knows; 0: that of the build.
	// Tests make older nodes with it.
	NewestLevel int
	// OpenFiles is how many files and connections the process may have open; 0 is no
	// limit.
	OpenFiles uint64
	// Memory is how many bytes the process may use; 0 is no limit.
	Memory uint64
	// Usage returns the CPU time and the resident memory of the process; nil if they are unknown.
	Usage func() (cpu time.Duration, memory uint64)
	// Backups gives access to backup locations. Without it, the node cannot run a schedule.
	Backups backupjob.Environment
	// Intercept injects faults between nodes; nil in production.
	Intercept transport.Intercept
	// Faults answers /faults on the admin listener; nil: nothing is there.
	Faults http.Handler
	// Failpoints let a test crash the node between steps. Nil in production.
	Failpoints *failpoint.Set
	// AddressLookup, if not nil, is given the function that finds a node's gRPC address,
	// before anything is dialled. For fault injection.
	AddressLookup func(find func(shardmap.NodeID) (address string, known bool))
	// TuneStore changes the store's options before it opens, for tests and
	// measurements; nil leaves them.
	TuneStore func(*raftstore.Options)
}

func (d *Deps) validate() error {
	var problems []error
	for what, missing := range map[string]bool{
		"FS": d.FS == nil, "Clock": d.Clock == nil, "Random": d.Random == nil, "Listen": d.Listen == nil,
		"Dial": d.Dial == nil, "StartGossip": d.StartGossip == nil, "Fatal": d.Fatal == nil,
	} {
		if missing {
			problems = append(problems, kverr.New(kverr.Invalid, "node: Deps.%s is required", what))
		}
	}
	return errors.Join(problems...)
}

// HungDisk reports whether the reason that Deps.Fatal is told is a disk that hangs
// (rule D1), as against one that fails.
func HungDisk(reason error) bool {
	var hung *raftstore.HungDiskError
	return errors.As(reason, &hung)
}
