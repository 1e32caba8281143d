package group

import (
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/group/applybatch"
	"github.com/ringfort/ringfort/raftstore/group/divergence"
	"github.com/ringfort/ringfort/raftstore/group/writes"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// raftLog is a group's log as raft sees it. A leader's entries are sent to the followers while
// they are synced here, so that a write takes as long as the slower of the two and not as both.
//
// Raft counts the leader among those that have an entry as soon as StoreLogs returns. An entry
// is committed all the same only when a majority has synced it (P1):
//
//   - With two voters or more a majority needs a follower. The transport gives raft a follower's
//     yes to an entry only when the entry is synced here too (transport.Group, awaitSync).
//   - A single voter commits alone, so its entries are synced before StoreLogs returns. So is
//     each change of the members, with all entries before it: it may leave a single voter.
//   - A leader that is deposed says yes to another one's entries, which it may have already.
//     Before that it stores the new term, synced and behind its own entries in the same
//     write-ahead log. The same goes for its votes.
//   - What a power cut takes was never counted, and the high-water mark of the log (L3) rises
//     only after the sync.
type raftLog struct {
	*logstore.Group
	trans *transport.Group
	guard *logGuard
	nonce uint64
	raft  atomic.Pointer[raft.Raft] // nil until it has started

	batches   *applybatch.Collector
	proposals *writes.Proposals
	synced    func(index uint64) // proposals.NoteSynced, bound once because binding allocates
}

// StoreLogs implements raft.LogStore. Only raft's main loop calls it.
func (l *raftLog) StoreLogs(entries []*raft.Log) error {
	defer l.trans.Stored()
	if r := l.raft.Load(); r != nil && r.State() == raft.Leader {
		for _, e := range entries {
			divergence.Tag(e, l.nonce)
		}
		l.proposals.NoteIndexes(entries)
	}
	if l.needsFollower(entries) {
		return l.Group.StoreLeaderLogs(entries, l.synced)
	}
	err := l.Group.StoreLogs(entries)
	if err == nil && len(entries) > 0 {
		l.synced(entries[len(entries)-1].Index)
		l.batches.Stored(entries)
	}
	return err
}

// released implements applybatch.Env. Raft may apply entries before the group knows it.
func (l *raftLog) released() (index uint64, follows bool) {
	if r := l.raft.Load(); r != nil {
		return r.AppliedIndex(), r.State() == raft.Follower
	}
	return 0, false
}

// StoreLog implements raft.LogStore.
func (l *raftLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// DeleteRange implements raft.LogStore. After an error Raft rejects the leader's request.
func (l *raftLog) DeleteRange(from, to uint64) error {
	var committed uint64
	if r := l.raft.Load(); r != nil {
		committed = r.CommitIndex()
	}
	if err := l.guard.checkDelete(from, committed); err != nil {
		return err
	}
	return l.Group.DeleteRange(from, to)
}

// needsFollower reports whether this replica leads and cannot commit the entries alone.
func (l *raftLog) needsFollower(entries []*raft.Log) bool {
	r := l.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return false
	}
	for _, e := range entries {
		if e.Type == raft.LogConfiguration {
			return false
		}
	}
	voters := 0
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters > 1
}

// KeptEntries stay in a log while the node's logs are within their bound and disk
// space is not low (rule L5): a follower that is slightly behind must not need a
// snapshot.
const KeptEntries = 64

// Truncate cuts the group's log to about keep bytes, but never what is not
// durable in the state database, nor its last entries, so many, nor what raft has yet
// to replay: after a restart in place it begins at what was durable then, however new
// the state is.
func (g *Group) Truncate(keep int64, entries uint64) error {
	return g.TruncateTo(g.log.TruncationPoint(keep), entries)
}

// TruncateTo is like truncate, but up to an index at most.
func (g *Group) TruncateTo(index, entries uint64) error {
	applied, found, err := g.engine.DurableApplied(g.shard, g.Record().Arc.From)
	if err != nil {
		return fmt.Errorf("shard %d: read the durable applied index: %w", g.shard, err)
	}
	if !found { // it was just split off, and is not flushed yet
		return nil
	}
	if g.applied.IsClosing() { // asked only now: a successor reads what is durable later than this did
		return nil
	}
	last, err := g.log.LastIndex()
	if err != nil {
		return err
	}
	if last <= entries {
		return nil
	}
	upTo := min(applied.Index, g.role.Raft().AppliedIndex(), index, last-entries)
	return g.log.Truncate(upTo)
}
