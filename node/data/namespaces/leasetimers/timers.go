package leasetimers

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// checkEvery is how late a due lease or a new leadership may be noticed.
	checkEvery = 250 * time.Millisecond
	// maxStep is the most time between two checks that counts against leases.
	maxStep = 2 * checkEvery
	// pauseLimit is the longest time between two checks that is no pause of the process.
	pauseLimit = MinTTL * time.Second / 2
)

// Options configure Timers.
type Options struct {
	Map     func() *shardmap.Map
	Groups  func() []*group.Group
	ForSlot func(shardmap.Slot) (*group.Group, bool)
	// NotPrimary says why the node refuses all clients. It must not block.
	NotPrimary func() error
	// Clock must keep running while the machine is suspended.
	Clock  func() time.Duration
	Logger *slog.Logger
}

// Timers has the timers of the shards that this node leads. It is safe for concurrent use.
type Timers struct {
	o         Options
	wake      chan struct{} // capacity 1: a shard has work
	suspended atomic.Bool

	mu      sync.Mutex
	shards  map[*group.Group]*shard
	running time.Duration // when the process was last seen running
	behind  time.Duration // how far the timers are behind the clock
	checked time.Duration // the time of the timers at the last check
}

// New returns timers that expire nothing until Run.
func New(o Options) *Timers {
	start := o.Clock()
	return &Timers{o: o, wake: make(chan struct{}, 1), shards: make(map[*group.Group]*shard), running: start, behind: start}
}

// Suspend ends all expirations. A node calls it before it turns its clients away.
func (ts *Timers) Suspend() { ts.suspended.Store(true) }

// Run expires leases until ctx ends.
func (ts *Timers) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ticker := time.NewTicker(checkEvery)
	defer ticker.Stop()
	for {
		for _, s := range ts.check() {
			workers.Go(func() { s.work(ctx) })
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-ts.wake:
		}
	}
}

// check follows the leaderships, and returns the shards that need a worker.
func (ts *Timers) check() (needy []*shard) {
	joined := ts.o.Map() != nil
	groups := ts.o.Groups()
	refuses := joined && ts.o.NotPrimary() != nil
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.checked = ts.now()
	for _, g := range groups {
		if joined && g.Shard() != shardmap.SystemShard {
			ts.shardOf(g)
		}
	}
	for g, s := range ts.shards {
		switch {
		case !s.leads():
			g.Observe(nil)
			delete(ts.shards, g)
		case refuses || g.Applied().Current().Restoring:
			s.interrupt()
		case !s.working && !ts.suspended.Load() && (!s.scanned || len(s.needy(ts.checked)) > 0):
			s.working = true
			needy = append(needy, s)
		}
	}
	return needy
}

// shardOf returns the timers of a replica's present leadership, or nil if it does not lead.
func (ts *Timers) shardOf(g *group.Group) *shard {
	leadership := g.Role().Leadership()
	if leadership == nil || !leadership.Ready() {
		return nil
	}
	s := ts.shards[g]
	if s == nil || s.leadership != leadership {
		s = &shard{timers: ts, group: g, leadership: leadership, tables: make(map[string]*table)}
		ts.shards[g] = s
		g.Observe(s)
	}
	return s
}

// now returns the time of the timers, which stands still while a check is overdue. It interrupts them if the
// process has been paused (LT3), since the renewals of that time still wait in its sockets.
func (ts *Timers) now() time.Duration {
	reading := ts.o.Clock()
	now := min(reading-ts.behind, ts.checked+maxStep)
	ts.behind = reading - now
	if reading-ts.running > pauseLimit {
		for _, s := range ts.shards {
			s.interrupt()
		}
	}
	ts.running = reading
	return now
}

func (ts *Timers) wakeUp() { wake.Up(ts.wake) }
