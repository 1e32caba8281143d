package group

import (
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/group/divergence"
)

// DivergedPrefix starts the stored quarantine reason of a diverged replica. It is part of the
// on-disk format.
const DivergedPrefix = "diverged: "

// logGuard quarantines a replica whose log has forked from its leader's (rule L7). It implements
// transport.LogGuard, and may be called before Raft has started.
type logGuard struct {
	group    *Group
	stopping atomic.Bool
}

func (l *logGuard) Applied() uint64 { return l.group.applied.Current().Index }

// committed is the highest index that the replica has ever applied, as far as it remembers. After a
// crash that can be more than its state shows.
func (l *logGuard) committed() uint64 { return max(l.Applied(), l.group.log.Committed()) }

func (l *logGuard) Probe(indexes ...uint64) *peerv1.Probe {
	return divergence.Probe(l.group.log, indexes...)
}

func (l *logGuard) CheckProbe(probe *peerv1.Probe, args *raft.AppendEntriesRequest) error {
	applied := l.committed() // before the term: see divergence.Check
	term, err := l.group.log.GetUint64([]byte("CurrentTerm"))
	if err != nil || args.Term < term { // Raft rejects a deposed leader
		return err
	}
	if err := divergence.Check(l.group.log, applied, probe, args.Entries); err != nil {
		return l.quarantine(err)
	}
	return nil
}

func (l *logGuard) CheckAcknowledged(term, index uint64) error {
	g := l.group
	last, err := g.log.LastIndex()
	if err != nil || last >= index || g.env.OnLostWrites == nil {
		return err
	}
	// A deposed leader may combine an old acknowledgement with its successor's commit index, after
	// that successor has replaced the entries.
	if current, err := g.log.GetUint64([]byte("CurrentTerm")); err != nil || term < current {
		return err
	}
	return g.env.OnLostWrites(fmt.Sprintf("this node acknowledged entry %d of shard %d, but its log ends at %d", index, g.shard, last))
}

// Fail stops the node instead of quarantining the replica, because the program is at fault and not the data.
func (l *logGuard) Fail(err error) { l.group.engine.Fatal(err) }

// checkDelete refuses to remove a suffix of the log that includes committed entries.
func (l *logGuard) checkDelete(from, committed uint64) error {
	first, err := l.group.log.FirstIndex()
	if err != nil || from <= first || from > max(committed, l.committed()) {
		return err
	}
	return l.quarantine(&divergence.Error{Index: from, Conflict: "is committed here, but the leader replaces it"})
}

// quarantine stops a replica that has diverged, and returns the reason.
func (l *logGuard) quarantine(evidence error) error {
	reason := fmt.Errorf("%s%w", DivergedPrefix, evidence)
	l.stop(reason)
	return reason
}

// stop quarantines the replica in the background, because stopping waits for the caller.
func (l *logGuard) stop(reason error) {
	g := l.group
	if l.stopping.CompareAndSwap(false, true) {
		g.env.Host.Go(func() {
			defer l.stopping.Store(false) // a group that was still starting is caught by the leader's retry
			g.env.Host.Quarantine(g, reason)
			// Its log is never replayed, so a crash would lose what is applied but not flushed.
			if err := g.engine.Flush(); err != nil && !g.engine.IsStopping() {
				g.env.Logger.Warn("could not flush the data of a quarantined replica", "shard", g.shard, "err", err)
			}
		})
	}
}
