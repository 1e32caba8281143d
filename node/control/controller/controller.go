package controller

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/shardmap"
)

// Config is what a controller is built from.
type Config struct {
	Self     shardmap.Node
	Settings func() Settings // called at the start of each pass of the control loop
	Clock    clock.Clock     // for the timestamps of events
	Logger   *slog.Logger
}

// Settings are the cluster settings that the controller follows.
type Settings struct {
	// RepairAfter is how long a node may be unreachable before its replicas are replaced. Zero
	// disables the repair.
	RepairAfter time.Duration
	// Balance enables the rebalancing of replicas and leaders.
	Balance bool
	// Copysets says whether shards are kept on fixed sets of nodes.
	Copysets placement.CopysetMode
	// AvoidSlowNodes enables the marking of slow nodes.
	AvoidSlowNodes bool
	// SplitBytes and SplitLoad, in keys per second, are the limits above which a shard is split. Zero
	// disables a limit, and a zero SplitBytes also the splits for new nodes and for tables, and all merges.
	SplitBytes int64
	SplitLoad  int
	// DefaultSplitBytes and DefaultSplitLoad are set if the setting is auto. See Settings.fitted.
	DefaultSplitBytes, DefaultSplitLoad bool
}

// Controller is the control plane on one node. Its methods are safe for concurrent use.
type Controller struct {
	cfg     Config
	log     *slog.Logger
	shards  Shards
	cluster Observer

	locks      *locks
	merging    chan struct{}  // held while the catalog's one entry for a merge is in use
	cordoning  chan struct{}  // held while cordons are checked and changed
	background sync.WaitGroup // the operations that Run has started
	ended      chan struct{}  // tells Run that one of them has ended
	forgetting atomic.Bool    // dead nodes are being removed
	movedBytes atomic.Uint64
	targets    targets
	life       context.Context // for steps that outlive their request; ends with Close
	end        context.CancelFunc

	// These belong to Run.
	settings  Settings
	began     time.Time                        // when this node became the leader of the system shard
	silent    map[shardmap.NodeID]time.Time    // since when each node has been unreachable
	lost      map[shardmap.NodeID]bool         // nodes that were reported as dead
	outages   map[string]*adminv1.Event        // the latest event about each node's reachability; nil until read
	diverged  map[[2]uint64]bool               // shards and replicas that were reported as diverged
	given     map[placement.HandOver]time.Time // when each leadership was last transferred to a node
	broken    map[placement.Link]time.Time     // since when each link between running nodes has been broken
	congested map[placement.Link]time.Time     // since when a single link has been slow
	cutOff    map[shardmap.NodeID]bool         // the nodes that most others cannot reach
	uneven    time.Time                        // since when leaders have been unbalanced, or zero
	overtaken time.Time                        // the last check for maps of lost system shard replicas
	leading   int                              // the nodes that could lead in the last pass
	loads     loads
	timers    resizeTimers
	slowness  slownode.Policy
	slow      shardmap.NodeID // the node that is marked as slow, if any

	mu        sync.Mutex
	stayApart map[shardmap.ShardID]time.Time // when a shard last refused to merge with its neighbor
	later     map[shardmap.ShardID]time.Time // until when a shard is not moved
	// The rest is the latest view of the cluster, for Plan and Stats.
	view        placement.View
	sizes       map[shardmap.ShardID]uint64
	looked      bool // view is set
	running     map[shardmap.ShardID]underWay
	waits       string // what the plan is waiting for
	next, stuck []placement.Step
	changes     changes
	lastSplit   *adminv1.LastSplit // never modified
}

// New returns a controller. Nothing happens automatically until Run is called.
func New(cfg Config, shards Shards, cluster Observer) *Controller {
	life, end := context.WithCancel(context.Background())
	return &Controller{
		cfg: cfg, log: cfg.Logger, shards: shards, cluster: cluster, life: life, end: end,
		locks: newLocks(), merging: make(chan struct{}, 1), cordoning: make(chan struct{}, 1), ended: make(chan struct{}, 1),
		stayApart: make(map[shardmap.ShardID]time.Time), running: make(map[shardmap.ShardID]underWay),
	}
}

// Close interrupts the steps that outlive their request, so that they do not delay a stopping node.
// The next leader of the system shard completes them or rolls them back.
func (c *Controller) Close() { c.end() }

// Lead returns the catalog if this node leads the system shard of a formed cluster. Otherwise the error is
// NotLeader or NotInitialized.
func (c *Controller) Lead() (catalog.Catalog, error) {
	system, ok := c.cluster.Catalog()
	if !ok || !system.Leads() {
		return system, kverr.New(kverr.NotLeader, "node %s does not lead the system shard, which controls replica placement", c.cfg.Self.Name)
	}
	if c.cluster.Map() == nil { // Nothing may be written before the first entries.
		return system, kverr.New(kverr.NotInitialized, "the cluster is still being formed; retry")
	}
	return system, nil
}

// RecordEvent appends an event to the cluster's event log. A failure is only logged, because what
// the event describes has already happened.
func (c *Controller) RecordEvent(ctx context.Context, system catalog.Catalog, e *adminv1.Event) {
	for id, name := range map[string]*string{e.Node: &e.NodeName, e.ToNode: &e.ToName} {
		if node, known := c.cluster.Map().Node(shardmap.NodeID(id)); known {
			*name = node.Name
		}
	}
	err := system.AppendEvent(ctx, e, c.cfg.Clock)
	c.log.Info("cluster event", "kind", e.Kind, "shard", e.Shard, "node", e.NodeName, "to", e.ToName, "detail", e.Detail)
	if err != nil {
		c.log.Warn("could not record a cluster event", "kind", e.Kind, "error", err)
	}
}
