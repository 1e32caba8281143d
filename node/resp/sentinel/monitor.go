package sentinel

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/resp/topology"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	checkInterval = time.Second
	// downAfter is how many checks in a row must fail before a node gives up its clients. Counting
	// checks instead of time keeps a pause of this process from looking like a partition.
	downAfter = 4
)

// Options configure a Monitor. All are required.
type Options struct {
	Self     shardmap.NodeID
	Map      func() *shardmap.Map
	Topology func(context.Context) *topology.Topology
}

// Advice is what a node tells Sentinel clients. It is immutable.
type Advice struct {
	Master *topology.PlainPort  // nil if the client should ask another node
	Others []topology.PlainPort // the other nodes that it can ask
}

// Monitor keeps the advice of one node current. It is safe for concurrent use.
type Monitor struct {
	opts   Options
	asked  atomic.Bool
	advice atomic.Pointer[Advice]

	activate sync.Once
	active   chan struct{} // closed by Activate
	checked  chan struct{} // closed after the first check
}

// New returns a monitor that is not active yet.
func New(opts Options) *Monitor {
	m := &Monitor{opts: opts, active: make(chan struct{}), checked: make(chan struct{})}
	m.advice.Store(new(Advice))
	return m
}

// Activate begins the checks.
func (m *Monitor) Activate() { m.activate.Do(func() { close(m.active) }) }

// Asked reports whether a client has asked this node. The peers must then be activated too, because
// they may get its clients without being asked themselves.
func (m *Monitor) Asked() bool { return m.asked.Load() }

// Advise waits only for the first check, since clients often allow a sentinel very little time.
func (m *Monitor) Advise(ctx context.Context) Advice {
	m.asked.Store(true)
	m.Activate()
	select {
	case <-m.checked:
	case <-ctx.Done():
	}
	return *m.advice.Load()
}

// Run makes the checks until ctx ends. While the node cannot serve, it calls disconnect repeatedly,
// because a client may still arrive with older advice.
func (m *Monitor) Run(ctx context.Context, disconnect func()) {
	select {
	case <-m.active:
	case <-ctx.Done():
		return
	}
	m.advice.Store(m.check(ctx))
	close(m.checked)
	for failures := 0; clock.Sleep(ctx, checkInterval) == nil; {
		advice := m.check(ctx)
		if advice.Master == nil && failures+1 < downAfter {
			failures++
			continue
		}
		failures = 0
		m.advice.Store(advice)
		if advice.Master == nil {
			disconnect()
		}
	}
}

func (m *Monitor) check(ctx context.Context) *Advice {
	t, shards := m.opts.Topology(ctx), m.opts.Map()
	self := slices.IndexFunc(t.PlainPorts, func(p topology.PlainPort) bool { return p.ID == m.opts.Self })
	if self < 0 { // this node is not ready, or has been removed
		return &Advice{Others: t.PlainPorts}
	}
	// Each node prefers itself and then its successors, so its choice is stable and clients stay spread.
	candidates := slices.Concat(t.PlainPorts[self:], t.PlainPorts[:self])
	if cutOff(t, shards) {
		return &Advice{Others: candidates[1:]}
	}
	staying := slices.IndexFunc(candidates, func(p topology.PlainPort) bool {
		node, _ := shards.Node(p.ID)
		return !node.Draining && !node.Cordoned()
	})
	return &Advice{Master: &candidates[max(staying, 0)], Others: candidates[1:]}
}

// cutOff needs both signs. Dead nodes stay in the map after their replicas have been replaced, and
// shards without a quorum must not keep clients from the others.
func cutOff(t *topology.Topology, shards *shardmap.Map) bool {
	reachesMostNodes := t.Reached > len(shards.Nodes())/2
	reachesMostSlots := t.Leaderless < shardmap.Slots/2
	return !reachesMostNodes && !reachesMostSlots
}
