package sentinel

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/ports/resp/topology"
	"github.com/ringfort/ringfort/node/status/serving"
	"github.com/ringfort/ringfort/shardmap"
)

// maxAge is how long a node names masters after its last check.
const maxAge = 3 * time.Second

// Options configure a Monitor. All but Names are required.
type Options struct {
	Self  shardmap.NodeID
	Names []string // listed and announced besides DefaultName
	// Slow reports whether a node is marked as slow. It may be nil.
	Slow func(shardmap.NodeID) bool
	// Verdict says whether this node serves. It must not block.
	Verdict func() serving.Verdict
	// Purpose is called only on a primary. It may ask other nodes.
	Purpose  func(context.Context) Purpose
	Map      func() *shardmap.Map
	Topology func(context.Context) *topology.Topology
	// Exchange calls [Monitor.Exchange] on a node, and returns its report.
	Exchange        func(context.Context, shardmap.NodeID, []*peerv1.SentinelMaster) (*peerv1.LeadershipsResponse, error)
	ElectionTimeout func() time.Duration
	Clock           clock.Clock
	Logger          *slog.Logger
}

// Clients are the Redis connections of a node. The methods must neither block nor call the monitor.
type Clients interface {
	// Announce tells subscribers that the master of a name has a new address.
	Announce(name, from, to string)
	// DisconnectSubscribers makes the clients that wait for announcements ask again.
	DisconnectSubscribers()
	// DisconnectAll makes all clients that may be using Sentinel ask again.
	DisconnectAll(reason string)
}

// Node is a node that has answered. An address is empty if it does not serve that port.
type Node struct {
	ID                            shardmap.NodeID
	PlainAddress, SentinelAddress string
}

// Advice is what a node tells Sentinel clients. It is immutable.
type Advice struct {
	Master *peerv1.SentinelMaster // nil if the client should ask another node
	Nodes  []Node                 // by ID, including this one
}

// Monitor keeps the masters of one node current. It is safe for concurrent use.
type Monitor struct {
	opts     Options
	activate sync.Once
	active   chan struct{} // closed by activate
	expect   sync.Once
	expected chan struct{} // closed by expect, when a client waits for a promotion

	inMinority int // consecutive checks in which this node could not decide; only Run uses it

	mu           sync.Mutex
	clients      Clients // nil before Run, and on a node without Redis ports
	masters      table
	names        names
	site         site
	nodes        []Node
	misses       map[shardmap.NodeID]int // of masters, in consecutive checks
	failures     int                     // consecutive checks in which this node could not serve
	grace        int                     // remaining checks in which it misses nobody, after it was cut off
	askAgain     bool                    // a subscriber may lack an announcement
	checkedUntil time.Duration           // until then, the last check counts as recent
	checked      chan struct{}           // closed and replaced after each check
}

// New returns a monitor that is not active yet.
func New(opts Options) *Monitor {
	now := opts.Clock.Boot()
	m := &Monitor{opts: opts, active: make(chan struct{}), checked: make(chan struct{}), checkedUntil: now}
	m.expected = make(chan struct{})
	m.names.configured = slices.Compact(slices.Sorted(slices.Values(append([]string{DefaultName}, opts.Names...))))
	return m
}

// Active reports whether the cluster has had a Sentinel client, as far as this node knows.
func (m *Monitor) Active() bool {
	select {
	case <-m.active:
		return true
	default:
		return false
	}
}

// Names returns the configured names in order. The caller must not modify them.
func (m *Monitor) Names() []string { return m.names.configured }

// Advise returns the master of a name. Clients often allow a sentinel very little time, so it waits only if
// there has been no recent check: at the first use, and after a pause of this process.
func (m *Monitor) Advise(ctx context.Context, name string) Advice {
	if !m.primary() { // the client then asks the other site
		m.expectPromotion(name)
		return Advice{}
	}
	now := m.opts.Clock.Boot()
	m.activate.Do(func() { close(m.active) })
	m.mu.Lock()
	defer m.mu.Unlock()
	m.names.add(name)
	for now >= m.checkedUntil && ctx.Err() == nil {
		checked := m.checked
		m.mu.Unlock()
		select {
		case <-checked:
		case <-ctx.Done():
		}
		m.mu.Lock()
	}
	master := m.masters[groupOf(name)]
	if master == nil { // the first master will not be announced
		m.askAgain = true
	}
	if now >= m.checkedUntil || m.failures > 0 {
		master = nil
	}
	return Advice{Master: master, Nodes: m.nodes}
}

// Exchange serves an active peer. It merges the masters that the peer has chosen, if any, and returns the
// state of this node.
func (m *Monitor) Exchange(chosen []*peerv1.SentinelMaster) *peerv1.SentinelState {
	m.activate.Do(func() { close(m.active) })
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mergeLocked(&peerv1.SentinelState{Masters: chosen})
	state := &peerv1.SentinelState{Masters: m.masters.entries(), Names: slices.Clone(m.names.asked), CutOff: m.failures >= dismissAt}
	for id := range m.misses {
		state.Missing = append(state.Missing, string(id))
	}
	return state
}

// mergeLocked merges all states before it announces anything, so that clients skip outdated masters.
func (m *Monitor) mergeLocked(states ...*peerv1.SentinelState) {
	before := m.masters
	for _, state := range states {
		m.masters.merge(state.GetMasters())
		for _, name := range state.GetNames() {
			m.names.add(name)
		}
	}
	for group, old := range before {
		from, to := old.GetAddress(), m.masters[group].GetAddress()
		if old == nil || from == to || m.clients == nil {
			continue
		}
		m.announceLocked(group, from, to)
	}
}

// announceLocked is silent outside the primary, because clients follow an event from either site (SE4).
func (m *Monitor) announceLocked(group int, from, to string) {
	if !m.primary() {
		m.site.announce = true
		return
	}
	m.askAgain = m.askAgain || m.names.incomplete[group]
	for _, name := range m.names.inGroup(group) {
		m.clients.Announce(name, from, to)
	}
}

func (m *Monitor) primary() bool { return m.opts.Verdict().NotPrimary == nil }

// cutOff reports whether the node is of no use at all. One with a lesser problem only passes on its names,
// as a slow one does.
func (m *Monitor) cutOff() bool { return m.opts.Verdict().Problem == serving.NoLeader }

func (m *Monitor) table() table {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.masters
}
