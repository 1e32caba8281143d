package faultinject

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/node"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Options of an Injector.
type Options struct {
	// Random draws which messages and reads get a fault. Required.
	Random *rand.Rand
	// Exit ends the process at once; it does not return.
	Exit func(code int)
}

// Injector holds the faults of one node. Create it with New. Safe for concurrent use.
type Injector struct {
	options  Options
	links    links
	gate     setting[gate]
	disk     *disk   // nil until Wrap
	clock    *skewed // nil until Wrap
	injected counters
	points   *failpoint.Set
	find     atomic.Pointer[func(shardmap.NodeID) (address string, known bool)]

	linesDropped atomic.Pointer[func() int64]

	work sync.WaitGroup // one goroutine per connection

	randomMu sync.Mutex
	random   *rand.Rand

	mu     sync.Mutex
	set    faults.Set
	conns  map[*conn]struct{}
	closed bool
}

// New returns an injector without faults.
func New(o Options) *Injector {
	return &Injector{
		options: o,
		random:  o.Random,
		links:   links{by: make(map[string]*link)},
		points:  new(failpoint.Set),
		conns:   make(map[*conn]struct{}),
	}
}

// setting is a value that can be waited for. The zero setting has the zero value.
type setting[T comparable] struct {
	mu      sync.Mutex
	value   T
	changed chan struct{} // closed when the value changes; nil while nobody waits
}

func (s *setting[T]) set(v T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.value != v && s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
	s.value = v
}

func (s *setting[T]) now() (v T, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.value, s.changed
}

// Put makes s the set of faults. A set that breaks the rules changes nothing.
func (i *Injector) Put(s faults.Set) error {
	if err := s.Validate(); err != nil {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.set = s
	i.links.set(s.Links)
	i.gate.set(gate{time.Duration(s.StallApplyMS) * time.Millisecond, s.BlockLog})
	if i.disk != nil {
		i.disk.set(s.Disk)
		i.clock.set(s.Clock)
	}
	i.crashAt(failpoint.Name(s.CrashAt))
	return nil
}

// crashAt sets the trap, or takes it away.
func (i *Injector) crashAt(at failpoint.Name) {
	if at == "" {
		i.points.Hook(nil)
		return
	}
	i.points.Hook(func(n failpoint.Name) {
		if n == at {
			i.options.Exit(faults.ExitCode)
		}
	})
}

// Report says how things stand.
func (i *Injector) Report() faults.Report {
	i.mu.Lock()
	defer i.mu.Unlock()
	r := faults.Report{
		Faults: i.set, Struck: i.injected.report(), Failpoints: make(map[string]int), Connections: make(map[string]int),
	}
	if dropped := i.linesDropped.Load(); dropped != nil {
		r.Struck.LogLinesDropped = (*dropped)()
	}
	if i.disk != nil {
		r.Struck.WritesRefused = int64(i.disk.quota.Refused())
		r.WallMicros = i.clock.WallMicros()
	}
	for _, n := range failpoint.All() {
		r.Failpoints[string(n)] = 0
	}
	for n, hits := range i.points.Hits() {
		r.Failpoints[string(n)] = hits
	}
	for c := range i.conns {
		if !c.closed.Load() {
			r.Connections[c.address]++
		}
	}
	return r
}

// Reset breaks the connections to these addresses, or all.
func (i *Injector) Reset(addresses ...string) {
	wanted := make(map[string]bool)
	for _, a := range addresses {
		wanted[faults.Canonical(a)] = true
	}
	i.mu.Lock()
	var ending []*conn
	for c := range i.conns {
		if len(wanted) == 0 || wanted[c.address] {
			ending = append(ending, c)
		}
	}
	i.mu.Unlock()
	for _, c := range ending {
		c.reset()
		i.injected.connectionsReset.Add(1)
	}
}

// admit counts a connection in and starts it, unless the injector is closed.
func (i *Injector) admit(c *conn) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.closed {
		return false
	}
	i.conns[c] = struct{}{}
	c.start()
	return true
}

func (i *Injector) forget(c *conn) {
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.conns, c)
}

// closeGrace is how long Close lets data go out that was written before its connection
// was closed.
const closeGrace = time.Second

// Close ends all faults and the connections that are left. Nothing can be dialled any
// more.
func (i *Injector) Close() error {
	err := i.Put(faults.Set{})
	i.mu.Lock()
	i.closed = true
	i.mu.Unlock()
	late := make(chan struct{})
	timer := time.AfterFunc(closeGrace, func() { close(late) })
	defer timer.Stop()
	for _, c := range i.openConns() {
		if c.closed.Load() {
			select {
			case <-c.gone:
			case <-late:
			}
		}
		c.end(errReset)
	}
	i.work.Wait()
	return err
}

func (i *Injector) openConns() []*conn {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Collect(maps.Keys(i.conns))
}

type counter = *atomic.Int64

// counters are those of faults.Struck: how often each kind of fault was injected.
type counters struct {
	bytesHeldOut, bytesHeldIn, dialsHeld, bytesDelayed, datagramsDropped atomic.Int64
	messagesDropped, messagesDuplicated, messagesLate, connectionsReset  atomic.Int64
	syncsFailed, syncsHung, syncsSlowed, writesFailed, readsFlipped      atomic.Int64
	clockJumps, clockRateChanges, appliesStalled, logWritesBlocked       atomic.Int64
}

func (s *counters) held(d direction) counter {
	if d == out {
		return &s.bytesHeldOut
	}
	return &s.bytesHeldIn
}

func (s *counters) report() faults.Struck {
	return faults.Struck{
		BytesHeldOut: s.bytesHeldOut.Load(), BytesHeldIn: s.bytesHeldIn.Load(), DialsHeld: s.dialsHeld.Load(),
		BytesDelayed: s.bytesDelayed.Load(), DatagramsDropped: s.datagramsDropped.Load(),
		MessagesDropped: s.messagesDropped.Load(), MessagesDuplicated: s.messagesDuplicated.Load(),
		MessagesLate: s.messagesLate.Load(), ConnectionsReset: s.connectionsReset.Load(),
		SyncsFailed: s.syncsFailed.Load(), SyncsHung: s.syncsHung.Load(), SyncsSlowed: s.syncsSlowed.Load(),
		WritesFailed: s.writesFailed.Load(), ReadsFlipped: s.readsFlipped.Load(),
		ClockJumps: s.clockJumps.Load(), ClockRateChanges: s.clockRateChanges.Load(),
		AppliesStalled: s.appliesStalled.Load(), LogWritesBlocked: s.logWritesBlocked.Load(),
	}
}

// percent draws a number from 0 up to 100.
func (i *Injector) percent() float64 {
	i.randomMu.Lock()
	defer i.randomMu.Unlock()
	return i.random.Float64() * 100
}

func (i *Injector) chance(percent float64) bool { return i.percent() < percent }

// below draws a number from 0 up to n.
func (i *Injector) below(n int) int {
	i.randomMu.Lock()
	defer i.randomMu.Unlock()
	return i.random.IntN(n)
}

// Wrap puts the injector between a node and its world, where it keeps its data in
// dataDir. It is for one life of one node.
func (i *Injector) Wrap(d node.Deps, dataDir string) (node.Deps, error) {
	disk, err := newDisk(i, d.FS, dataDir)
	if err != nil {
		return node.Deps{}, fmt.Errorf("fault injection: scan %s: %w", dataDir, err)
	}
	i.disk, d.FS = disk, disk.fs()
	i.clock = &skewed{RateClock: faults.NewRateClock(d.Clock), injector: i, since: d.Clock.Mono()}
	d.Clock = i.clock
	d.Dial = i.Dial(d.Dial)
	start := d.StartGossip
	d.StartGossip = func(o gossip.Options) (node.Gossip, error) {
		o.Filter = packetFilter{i, d.Dial}
		return start(o)
	}
	d.Intercept = i.intercept
	d.AddressLookup = func(find func(shardmap.NodeID) (string, bool)) { i.find.Store(&find) }
	d.Failpoints = i.points
	d.Faults = i
	tune := d.TuneStore
	d.TuneStore = func(o *raftstore.Options) {
		if tune != nil {
			tune(o)
		}
		o.Hooks.BeforeApply = i.beforeApply
	}
	return d, nil
}

// packetFilter is the injector as gossip knows it.
type packetFilter struct {
	*Injector
	dial peers.Dialer
}

// Dial implements gossip.Filter.
func (w packetFilter) Dial(ctx context.Context, address string) (net.Conn, error) {
	return w.dial(ctx, address)
}
