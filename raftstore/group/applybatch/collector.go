package applybatch

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/state"
)

const (
	// Interval is how long after one batch a pause ends. An entry of a quiet shard thus does not wait.
	Interval = 50 * time.Millisecond
	// SuspendFor is how long entries are applied at once after Suspend.
	SuspendFor = time.Second

	// maxEntries ends a pause well before flow control would take the queue for a backlog.
	maxEntries = 32
	// maxBytes ends it when the cost of a batch no longer matters beside that of its data.
	maxBytes = 64 << 10
)

// Log is the Raft log of a replica.
type Log interface {
	GetLog(index uint64, out *raft.Log) error
	LastIndex() (uint64, error)
	BytesAfter(index uint64) int64
}

// Env is a replica as its Collector sees it.
type Env struct {
	Log Log
	// Released returns the last index that Raft has queued for applying, and whether the replica follows.
	Released func() (index uint64, follows bool)
	Now      func() time.Duration
	Closing  <-chan struct{}
	// PauseAgain limits a suspension to the next batch, for tests.
	PauseAgain bool
}

// Collector forms the batches of one replica. Only the apply loop calls Collect. The other methods are safe
// for concurrent use, and do not block.
type Collector struct {
	env       Env
	suspended atomic.Bool   // since the last batch
	pausedAt  atomic.Uint64 // the first entry that waits; 0 if there is no pause
	resume    chan struct{} // capacity 1

	collected      uint64 // the last index that was read ahead of Raft
	lastBatch      time.Duration
	suspendedUntil time.Duration
}

// New returns the collector of a replica that is starting.
func New(env Env) *Collector {
	return &Collector{env: env, resume: make(chan struct{}, 1)}
}

// Suspend ends a pause, and prevents others for a while. It is cheap enough for every read.
func (c *Collector) Suspend() {
	if !c.suspended.Load() {
		c.suspended.Store(true)
		wake.Up(c.resume)
	}
}

// Stored reports entries that were appended to the log.
func (c *Collector) Stored(entries []*raft.Log) {
	if slices.ContainsFunc(entries, changesShard) {
		c.Suspend()
	}
	if first := c.pausedAt.Load(); first != 0 && c.full(first) {
		wake.Up(c.resume)
	}
}

// changesShard reports whether other nodes may wait until this replica has applied the entry.
func changesShard(l *raft.Log) bool {
	return l.Type != raft.LogCommand || state.IsSplit(l.Data) || state.IsMerge(l.Data) || state.IsDiscard(l.Data)
}

func (c *Collector) full(first uint64) bool {
	last, err := c.env.Log.LastIndex()
	return err != nil || last >= first+maxEntries || c.env.Log.BytesAfter(first-1) >= maxBytes
}

// Collect takes the entries that Raft delivers, and returns those to apply now. That may be more, after a
// pause, or none, if an earlier call has returned them.
func (c *Collector) Collect(logs []*raft.Log) []*raft.Log {
	for len(logs) > 0 && logs[0].Index <= c.collected {
		logs = logs[1:]
	}
	if len(logs) > 0 && c.pause(logs[0].Index) {
		return c.readAhead(logs)
	}
	return logs
}

// pause waits for more entries if that delays nobody, and reports whether it did.
func (c *Collector) pause(first uint64) bool {
	select {
	case <-c.resume: // whatever sent it is checked below
	default:
	}
	now, due := c.env.Now(), c.lastBatch+Interval
	c.lastBatch = now
	suspended := c.suspended.Swap(false)
	if suspended && !c.env.PauseAgain {
		c.suspendedUntil = now + SuspendFor
	}
	if _, follows := c.env.Released(); !follows || suspended || now < c.suspendedUntil || now >= due {
		return false
	}
	c.pausedAt.Store(first) // before the check, so that either it or Stored sees a new entry
	defer c.pausedAt.Store(0)
	if c.full(first) {
		return false
	}
	select {
	case <-time.After(due - now):
	case <-c.resume:
	case <-c.env.Closing:
	}
	c.lastBatch = c.env.Now()
	return true
}

// readAhead adds the commands that follow logs in Raft's queue. It may stop anywhere, because Raft still
// delivers all of them.
func (c *Collector) readAhead(logs []*raft.Log) []*raft.Log {
	last := logs[len(logs)-1].Index
	released, _ := c.env.Released() // AB1: the log may have more, which another leader can replace
	ahead := make([]raft.Log, min(max(released, last)-last, maxEntries))
	logs = append(make([]*raft.Log, 0, len(logs)+len(ahead)), logs...)
	for i, bytes := 0, 0; i < len(ahead) && bytes < maxBytes; i++ {
		l := &ahead[i]
		if err := c.env.Log.GetLog(last+1+uint64(i), l); err != nil || l.Type != raft.LogCommand {
			break
		}
		logs, bytes, c.collected = append(logs, l), bytes+len(l.Data), l.Index
	}
	return logs
}
