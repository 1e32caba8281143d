package usage

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// The change buffers are read this often. A wake-up for each entry would cost more than its changes do.
	busyPoll = 50 * time.Millisecond
	idlePoll = 250 * time.Millisecond
	// planEvery lets quotas that are set together share a count, and changes to a collection a measurement.
	planEvery = 2 * time.Second
	// Reads take these shares of one processor, without clients and beside busy ones.
	idleShare = 0.25
	busyShare = 0.1
	minRest   = time.Millisecond
	// After a failed read, the next one waits for retryAfter.
	retryAfter = time.Second
	logEvery   = time.Minute
)

// Replica is what a meter needs of the replica of a data shard.
type Replica struct {
	Changes *changes.Buffer
	Leads   bool
	// Read calls fn with a cursor over a new view, and with the slots that the view has.
	Read func(ctx context.Context, fn func(scan.Cursor, shardmap.Arc) error) error
	// Remove is nil unless the replica leads a shard that takes writes.
	Remove RemoveFunc
}

// RemoveFunc proposes deletes, and reports for each whether it is known to be applied.
type RemoveFunc func(ctx context.Context, deletes []state.Op) []bool

// Options configure a Meter. All are required.
type Options struct {
	Replicas func() []Replica
	// Reserve is the memory in which the buffers keep changes that the meter has yet to take.
	Reserve *atomic.Int64
	// Load says how much clients need the node, from 0 to 1.
	Load func() float64
	// Seed must be unknown to clients, who could otherwise choose keys that are never drawn.
	Seed   uint64
	Logger *slog.Logger
}

// Meter measures the replicas of one node. It is safe for concurrent use.
type Meter struct {
	opts   Options
	wanted atomic.Pointer[prefixquota.Table]
	woken  chan struct{}

	mu      sync.Mutex
	table   prefixquota.Table
	samples []*sample // one for each quota of table
	hash    xxhash.Digest
	feeds   feeds
	counts  []*count // they take turns
	backlog backlog
	read    uint64 // records, in all

	nextPlan, nextFollow, nextRead, nextLog time.Time
}

// NewMeter returns a meter without quotas. The caller runs it.
func NewMeter(o Options) *Meter {
	m := &Meter{opts: o, woken: make(chan struct{}, 1)}
	m.wanted.Store(new(prefixquota.Table))
	return m
}

// SetQuotas replaces the quotas. They are measured within seconds. It does not block.
func (m *Meter) SetQuotas(t prefixquota.Table) {
	m.wanted.Store(&t)
	wake.Up(m.woken)
}

// Report is what the quotas use on one node.
type Report struct {
	Quotas   []prefixquota.Quota
	Replicas []ReplicaUsage
}

// ReplicaUsage has an element for each quota of the report.
type ReplicaUsage struct {
	Slots      shardmap.Arc
	Version    uint64
	Leads      bool
	Bytes      []uint64
	Incomplete []bool
}

// Report returns the current estimates.
func (m *Meter) Report() Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	report := Report{Quotas: m.table.Quotas()}
	for i, f := range m.feeds.open {
		r := ReplicaUsage{Slots: f.slots(), Version: f.reader.UpTo(), Leads: f.Leads}
		counting := m.counting(func(c *count) bool { return !c.refreshes && c.slots.Overlaps(r.Slots) })
		for _, s := range m.samples {
			r.Bytes = append(r.Bytes, s.sums[i+1])
			r.Incomplete = append(r.Incomplete, counting[s]) // QU4
		}
		report.Replicas = append(report.Replicas, r)
	}
	return report
}

// CatchUp takes the changes that have been applied so far. If urgent is set, it does not leave new quotas
// and changed collections to their next turn either.
func (m *Meter) CatchUp(ctx context.Context, urgent bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if urgent {
		m.adopt(*m.wanted.Load())
	}
	if len(m.samples) == 0 || ctx.Err() != nil {
		return
	}
	m.follow()
	if !urgent {
		return
	}
	m.backlog.beginRound()
	for range m.feeds.open {
		if m.measureCollections(ctx) != nil {
			return // the keys stay in the backlog, and step reports a lasting failure
		}
	}
}

// RecordsRead returns how many records of the store the meter has visited.
func (m *Meter) RecordsRead() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.read
}

// Run measures until ctx ends. Without quotas, it does nothing.
func (m *Meter) Run(ctx context.Context) {
	defer m.stop()
	timer := time.NewTimer(idlePoll)
	defer timer.Stop()
	for {
		timer.Stop()
		if pause := m.step(ctx); pause > 0 {
			timer.Reset(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-m.woken:
		}
	}
}

func (m *Meter) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.resetLocked()
}

func (m *Meter) resetLocked() {
	m.feeds.reset()
	m.table = prefixquota.Table{}
	m.samples = nil
	m.counts = nil
	m.backlog = backlog{}
}

// step does what is due, and returns the time until the next step, or 0 if there are no quotas.
func (m *Meter) step(ctx context.Context) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	wanted := *m.wanted.Load()
	if len(wanted.Quotas()) == 0 {
		m.resetLocked()
		return 0
	}
	if now := time.Now(); !now.Before(m.nextPlan) {
		m.nextPlan = now.Add(planEvery)
		m.adopt(wanted)
		m.forgetAbandoned(now)
		m.planRefresh()
		m.backlog.beginRound()
	}
	pause := idlePoll
	follows := !time.Now().Before(m.nextFollow) // a count takes a step for each replica, and this visits them all
	if follows {
		m.nextFollow = time.Now().Add(busyPoll)
	}
	if !follows || m.follow() {
		pause = busyPoll
	}
	if !slices.ContainsFunc(m.counts, m.canAdvance) && len(m.backlog.round) == 0 {
		return pause
	}
	if !time.Now().Before(m.nextRead) {
		m.readSome(ctx, follows)
	}
	return max(min(pause, time.Until(m.nextRead)), minRest)
}

// adopt keeps the samples of the quotas that stay, and starts a count for the new ones.
func (m *Meter) adopt(t prefixquota.Table) {
	if slices.Equal(t.Quotas(), m.table.Quotas()) {
		return
	}
	had := make(map[prefixquota.Scope]*sample)
	for i, q := range m.table.Quotas() {
		had[q.Scope] = m.samples[i]
	}
	m.table = t
	m.samples = nil
	added := make(map[*sample]bool)
	for _, q := range t.Quotas() {
		s := had[q.Scope]
		if s == nil {
			s = newSample(&m.feeds.owners)
			s.addUp(len(m.feeds.open) + 1)
			added[s] = true
		}
		if !q.Evict {
			s.queue = nil
		} else if s.queue == nil {
			s.queue = new(queue)
		}
		m.samples = append(m.samples, s)
	}
	m.counts = slices.DeleteFunc(m.counts, func(c *count) bool { return !m.narrow(c) })
	m.startCount(allSlots, func(s *sample) bool { return added[s] }, false)
}

// planRefresh counts again for the samples that have lost precision.
func (m *Meter) planRefresh() {
	counting := m.counting(func(*count) bool { return true })
	m.startCount(allSlots, func(s *sample) bool {
		if counting[s] {
			return false
		}
		due := s.refine() || s.stale
		s.stale = false
		return due
	}, true)
}

// readSome does a little of the counts and of the backlog, and decides how long to rest.
func (m *Meter) readSome(ctx context.Context, followed bool) {
	began := time.Now()
	err := m.measureCollections(ctx)
	if err == nil {
		err = m.advanceCount(ctx)
	}
	share := idleShare - (idleShare-busyShare)*m.opts.Load()
	m.nextRead = began.Add(time.Duration(float64(time.Since(began)) / share))
	if err == nil {
		return
	}
	if !followed { // the replica may have stopped since the feeds were checked
		m.nextFollow = time.Time{}
		return
	}
	m.nextRead = time.Now().Add(retryAfter)
	m.logFailedRead(ctx, err)
}

func (m *Meter) logFailedRead(ctx context.Context, err error) {
	if now := time.Now(); ctx.Err() == nil && !now.Before(m.nextLog) {
		m.nextLog = now.Add(logEvery)
		m.opts.Logger.Warn("could not read a replica to measure the storage quotas; retrying", "error", err)
	}
}

func (m *Meter) idOf(stored []byte) keyID {
	m.hash.ResetWithSeed(m.opts.Seed)
	_, _ = m.hash.Write(stored) // it cannot fail
	return keyID(shardmap.SlotOf(stored))<<hashBits | keyID(m.hash.Sum64()>>(64-hashBits))
}

// observe tells the quotas that cover a key its size, which is 0 if it does not exist.
func (m *Meter) observe(stored []byte, size uint64) {
	i := m.table.Innermost(stored)
	if i == prefixquota.None {
		return
	}
	id := m.idOf(stored)
	for ; i != prefixquota.None; i = m.table.Parent(i) {
		m.samples[i].observe(id, size)
	}
}

// sizeOf returns the size of a key with so many bytes of content, as kvctl count --bytes defines it.
func sizeOf(stored []byte, content int) uint64 { return uint64(len(database.Key(stored)) + content) }
