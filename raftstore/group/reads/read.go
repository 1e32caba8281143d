package reads

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// sessionWait is how long a session read waits for its version to be applied
// here before it asks how far the shard is: a replica that gets its log is rarely
// further behind than that.
const sessionWait = 20 * time.Millisecond

// Get reads keys. See Read for how and when it is answered.
func (rd *Reader) Get(r *replica.Read) {
	rd.read(&readCall{Read: r})
}

// read brings a read to where its level is proven: to what is applied here, to the
// next ReadIndex round, or to the leader.
func (rd *Reader) read(c *readCall) {
	err := c.Validate()
	if err == nil {
		err = rd.role.ServesNobody()
	}
	if err == nil && c.Level == replica.Linearizable && !rd.takesAsLeader(c) && !c.AnyReplica && !c.Spread {
		err = rd.role.Unavailable()
	}
	if err == nil {
		c.Leased = rd.leaseCovers(c.Read)
		c.led = c.Leased
		if err = rd.backlog.admit(c); kverr.KindOf(err) == kverr.Overloaded {
			rd.shared.counters.overloaded.Add(uint64(c.weight()))
		}
	}
	if err != nil {
		c.refuse(phaseWaiting, rd.refusalOf(c, err))
		return
	}
	rd.batches.Suspend()
	if c.Leased {
		rd.runLeased(c)
		return
	}
	switch c.Level {
	case replica.Any:
		noteConfirmed(c)
		rd.run([]*readCall{c})
	case replica.Session:
		noteConfirmed(c)
		if c.MinVersion <= rd.applied.Current().Version {
			rd.run([]*readCall{c})
			return
		}
		if rd.isBehindFor(c) {
			rd.drop(c, rd.role.Unavailable())
			return
		}
		rd.role.Transport().PollCommit()
		rd.backlog.awaitVersion(c, sessionWait, func() {
			if rd.backlog.stopAwaitingVersion(c) {
				c.progress.confirmed.Reset() // it needs a round after all
				rd.awaitReadIndex(c)
			}
		})
		rd.run(rd.reached()) // it may have been applied meanwhile
	case replica.BoundedStale:
		if known := rd.readIndex.Load(); known != nil && c.MinVersion <= rd.applied.Current().Version {
			if c.age = rd.shared.Clock.Boot() - known.at; c.age <= c.MaxAge {
				rd.release(known.index, []*readCall{c})
				return
			}
		}
		rd.awaitReadIndex(c)
	default:
		rd.awaitReadIndex(c)
	}
}

// takesAsLeader reports whether a read may wait for a round of this replica.
func (rd *Reader) takesAsLeader(c *readCall) bool {
	return c.AllowLease && rd.role.HoldsGets() || rd.role.Serves()
}

// awaitReadIndex has an admitted read wait until it is known how far the shard is.
func (rd *Reader) awaitReadIndex(c *readCall) {
	if rd.takesAsLeader(c) {
		rd.backlog.awaitRound(c)
		rd.shared.rounds.Enqueue((*roundGroup)(rd))
		return
	}
	needsLeader := c.Level == replica.Linearizable && !c.AnyReplica && !c.Spread // its leadership is over
	if needsLeader || rd.isBehindFor(c) {
		rd.drop(c, rd.role.Unavailable())
		return
	}
	if len(c.Keys) == 0 { // a barrier is rare, or follows a poll that has failed
		rd.askLeader(c)
		return
	}
	rd.awaitPoll(c)
}

// drop refuses an admitted read.
func (rd *Reader) drop(c *readCall, err error) {
	c.refuse(phaseWaiting, err)
	rd.backlog.remove(c)
}

// release lets reads run once an index is applied (R2).
func (rd *Reader) release(index uint64, calls []*readCall) {
	noteConfirmed(calls...)
	if !rd.role.Serves() {
		calls = rd.limitLag(index, calls)
	}
	rd.backlog.awaitApplied(index, calls)
	rd.run(rd.reached())
}

func (rd *Reader) reached() []*readCall {
	v := rd.applied.Current()
	return rd.backlog.reached(v.Index, v.Version)
}

// coldReadsPerTask is how many reads one worker takes while they are expected to reach the disk.
const coldReadsPerTask = 8

// run has reads answered by what is applied now, or later. It does not block.
func (rd *Reader) run(calls []*readCall) {
	calls = slices.DeleteFunc(calls, func(c *readCall) bool { return rd.awaitsWriters(c) || rd.answerCached(c) })
	size := len(calls)
	if rd.engine.State().Cold() {
		size = min(size, coldReadsPerTask)
	}
	for task := range slices.Chunk(calls, max(size, 1)) {
		rd.shared.workers.submit(readTask{rd, task})
	}
}

// putBack lets a busy read wait again, and reports false if it was refused instead.
func (rd *Reader) putBack(c *readCall) bool {
	c.move(phaseBusy, phaseWaiting)
	err := rd.backlog.closedBy() // it may have been passed over while it was busy
	if err != nil {
		rd.drop(c, err)
	}
	return err == nil
}

// answer completes a busy read with values of the shard as it was at an index.
func (rd *Reader) answer(c *readCall, values []replica.Value, rec shardmap.Record, index, version uint64) {
	c.Served, c.Record, c.Age = c.served(), rec, c.ageIn(rd, index)
	c.LockedMeanwhile = c.WantLocks && rd.lockedMeanwhile(c, index)
	if c.WantTime && (c.led || rd.role.Serves()) {
		c.ShardTime = rd.role.ReachedTime().Base
	} else if c.WantTime && c.Spread && c.leaderClock != 0 {
		c.ShardTime = max(c.leaderClock, rd.role.ShardNow())
	}
	if c.Leased {
		rd.shared.counters.readsLeased.Add(uint64(len(c.Keys)))
	}
	rd.shared.counters.reads[c.Served].Add(uint64(len(c.Keys)))
	rd.served.Add(rd.shard, len(c.Keys), func(i int) []byte { return c.Keys[i] })
	if c.move(phaseBusy, phaseAnswered) {
		c.progress.copyTo(&c.Timeline)
		c.Done(values, version, nil)
	}
}
