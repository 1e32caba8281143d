package cleanup

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// Interval is how often Tick must be called, and so how late an expired key may be noticed.
	Interval = 200 * time.Millisecond
	// batchPause spaces the proposals of a backlog, to leave time for the writes of clients.
	batchPause = 10 * time.Millisecond
	// proposalTimeout is how long a proposal waits for its turn.
	proposalTimeout = 2 * time.Second
)

// Env is a replica as its cleanup sees it. All fields are required.
type Env struct {
	ID         shardmap.ShardID
	DB         pebble.Reader
	Deadlines  state.Records // DB for the expiration index, whose runs of deleted entries it skips
	Locks      *locks.Table
	Shard      func() Shard
	Propose    func(*replica.Write)
	ReadFailed func(message string, err error)
	Stop       <-chan struct{}
}

// Shard is the current state of a shard.
type Shard struct {
	Serving bool // this replica leads it and takes writes; false once Env.Stop is closed
	Slots   shardmap.Arc
	Index   uint64 // the applied index
	Time    uint64 // shard time in µs
	Standby bool   // no key expires
	Urgent  bool   // disk space is low, or an operator is compacting the node
}

// Replica is the cleanup of one replica. It is safe for concurrent use.
type Replica struct {
	env       Env
	deadlines deadlines
	indexRead atomic.Bool // deadlines covers the keys from before the state was loaded
	awaited   awaitedSweeps
	garbage   finder
	index     indexAudit

	awaitedRanks keyQueue

	sweeping, reclaiming, ranking, unindexing atomic.Bool
}

// New returns the cleanup of a replica, which does nothing until Tick is called.
func New(env Env) *Replica {
	r := &Replica{env: env}
	r.garbage = finder{store: statedb.Read(env.DB), queueIfLocked: r.queueIfLocked}
	return r
}

// Applied notes what a batch has written. Call it only after the commit: a job forgets what it does
// not find in the database.
func (r *Replica) Applied(entries []changes.Entry, canceled []state.CanceledDeadline, garbage []state.Garbage) {
	for _, c := range canceled {
		r.deadlines.cancel(c)
	}
	for _, entry := range entries {
		for i := range entry.Changes {
			if c := &entry.Changes[i]; c.Expires != 0 {
				r.deadlines.noteWrite(state.SlotFor(r.env.ID, c.Key), c.Expires, c.Version)
			}
		}
	}
	for _, g := range garbage {
		r.garbage.note(shardmap.SlotOf(g.Key), g.Due)
	}
}

// Replaced notes that a merge or snapshot has brought other keys. Env.Shard must already show their slots.
func (r *Replica) Replaced() { r.indexRead.Store(false) }

// Tick starts those jobs of a leader that may have work and are not running, and does not wait for
// them. Only one goroutine calls it.
func (r *Replica) Tick(jobs *sync.WaitGroup) {
	shard := r.env.Shard()
	if !shard.Serving {
		return
	}
	if !shard.Standby && (!r.indexRead.Load() || r.deadlines.anyDue(shard.Time)) {
		r.start(jobs, &r.sweeping, r.sweep)
	}
	if r.env.ID != shardmap.SystemShard && !r.reclaiming.Load() && r.garbage.mayFind(shard) {
		r.start(jobs, &r.reclaiming, r.reclaim)
	}
	if r.awaitedRanks.len()+r.garbage.unranked.len() > 0 {
		r.start(jobs, &r.ranking, r.buildRanks)
	}
	if !r.unindexing.Load() && r.index.due(shard) {
		r.start(jobs, &r.unindexing, r.unindex)
	}
}

// start repeats a step for as long as it has more to do.
func (r *Replica) start(jobs *sync.WaitGroup, running *atomic.Bool, step func() (pause time.Duration, more bool)) {
	wasRunning := running.Swap(true)
	if wasRunning {
		return
	}
	jobs.Go(func() {
		defer running.Store(false)
		for r.env.Shard().Serving {
			pause, more := step()
			if !more {
				return
			}
			time.Sleep(pause)
		}
	})
}

// reclaim proposes one batch of garbage.
func (r *Replica) reclaim() (pause time.Duration, more bool) {
	ops, err := r.garbage.next(r.env.Shard())
	if err != nil {
		r.env.ReadFailed("could not look for deleted collections", err)
	}
	if len(ops) == 0 {
		return 0, false
	}
	began := time.Now()
	applied := r.propose(ops)
	if !applied {
		r.garbage.refused = true
	}
	return batchPause - time.Since(began), true
}

// propose waits for the outcome of operations, and reports whether all are known to be applied.
func (r *Replica) propose(ops []state.Op) bool {
	outcome := make(chan bool, 1)
	r.env.Propose(&replica.Write{Ops: ops, Deadline: time.Now().Add(proposalTimeout), Done: func(results []state.Result, _ uint64, err error) {
		refused := slices.ContainsFunc(results, func(res state.Result) bool { return res.Verdict != state.Applied })
		outcome <- err == nil && !refused
	}})
	select {
	case applied := <-outcome:
		return applied
	case <-r.env.Stop:
		return false
	}
}
