package locks

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/shardmap"
)

// Monitor is shared by all tables of a node. It knows which of them have open transactions, so that an
// idle node has nothing to poll.
type Monitor struct {
	now             func() time.Duration
	shardOf         func(shardmap.Slot) shardmap.ShardID
	opened          chan struct{}
	waits, timeouts atomic.Uint64
	holds           holds.Table

	mu   sync.Mutex
	busy map[*Table]struct{}
}

// NewMonitor returns a monitor that measures the age of locks with now. shardOf names the shard of a
// slot for messages, and returns 0 if it is not known. It may be nil.
func NewMonitor(now func() time.Duration, shardOf func(shardmap.Slot) shardmap.ShardID) *Monitor {
	if shardOf == nil {
		shardOf = func(shardmap.Slot) shardmap.ShardID { return 0 }
	}
	return &Monitor{now: now, shardOf: shardOf, opened: make(chan struct{}, 1), busy: make(map[*Table]struct{})}
}

// Holds returns the node's holds on key ranges.
func (m *Monitor) Holds() *holds.Table { return &m.holds }

// Holds returns those of the table's node.
func (t *Table) Holds() *holds.Table { return &t.monitor.holds }

// Opened delivers a notice after a table has become busy. It has one reader.
func (m *Monitor) Opened() <-chan struct{} { return m.opened }

// Busy returns the tables that have locks or transaction records.
func (m *Monitor) Busy() []*Table {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.busy))
}

// Waits returns how often a request has waited for a lock, and how often it has given up.
func (m *Monitor) Waits() (waits, timeouts uint64) { return m.waits.Load(), m.timeouts.Load() }

func (m *Monitor) setBusy(t *Table, busy bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !busy {
		delete(m.busy, t)
		return
	}
	m.busy[t] = struct{}{}
	wake.Up(m.opened)
}
