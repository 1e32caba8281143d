package scans

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file makes the replicas of a node view as new as its level asks. A replica that is up to date
// costs a few atomic loads and a line in a shared poll. Only the others wait like a Read.

// nodeReadWait is how long a replica may keep the others of a node view waiting, after the poll.
const nodeReadWait = 500 * time.Millisecond

// share is the part that one replica has in a view of the node.
type share struct {
	group   *group.Group
	arc     shardmap.Arc // the replica's when the read arrived
	epoch   uint64       // of that arc
	earlier uint64       // its version then
	err     error        // why the view leaves the replica out

	served  replica.ServedBy
	now     uint64 // shard time
	version uint64 // in the view
	index   uint64 // likewise

	mark applied.Mark // from before the view was opened
}

// sharesOf returns the usable replicas that have some of the slots, in slot order.
func (s *Service) sharesOf(slots []shardmap.Arc, usable func(*shardmap.Record) bool) []share {
	groups := s.opts.Groups()
	shares := make([]share, 0, min(len(groups), int(slots[len(slots)-1].To-slots[0].From)))
	for _, g := range groups {
		current := g.Applied().Current()
		rec := &current.Record
		i := sort.Search(len(slots), func(i int) bool { return slots[i].To > rec.Arc.From })
		if g.Shard() != shardmap.SystemShard && i < len(slots) && slots[i].From < rec.Arc.To && usable(rec) {
			shares = append(shares, share{group: g, arc: rec.Arc, epoch: rec.ArcEpoch, earlier: current.Version, err: g.Role().ServesNobody(), served: replica.ByReplica})
		}
	}
	slices.SortFunc(shares, func(a, b share) int { return cmp.Compare(a.arc.From, b.arc.From) })
	return shares
}

// Current makes the local replicas of some slots as new as spec asks, like NodeView. It calls ready for
// those that get there in time, with the slots and their epoch from before the wait, and with the
// shard time by which a view would hide expired keys.
func (s *Service) Current(ctx context.Context, spec *replica.NodeReadSpec, usable func(*shardmap.Record) bool,
	ready func(g *group.Group, slots shardmap.Arc, epoch, now uint64)) error {
	shares := s.sharesOf(spec.Slots, usable)
	if err := s.makeCurrent(ctx, spec, shares); err != nil {
		return err
	}
	for i := range shares {
		if sh := &shares[i]; sh.err == nil {
			ready(sh.group, sh.arc, sh.epoch, sh.group.Applied().ScanTime(sh.now))
		}
	}
	return nil
}

// nodeRead brings shares to the level of a spec.
type nodeRead struct {
	spec     *replica.NodeReadSpec
	deadline time.Time
	waiting  []waitingShare
}

type waitingShare struct {
	*share
	barrier *reads.Barrier
}

// makeCurrent returns once every share is as new as the spec asks or has an error, or when ctx ends.
func (s *Service) makeCurrent(ctx context.Context, spec *replica.NodeReadSpec, shares []share) error {
	r := nodeRead{spec: spec}
	unproven, replicas := make([]*share, 0, len(shares)), make([]readindex.Replica, 0, len(shares))
	for i := range shares {
		shares[i].group.Reads().NoteReader()
		if sh := &shares[i]; sh.err == nil && !r.isNewEnough(sh) {
			unproven, replicas = append(unproven, sh), append(replicas, sh.group.Reads().Polled())
		}
	}
	if len(unproven) == 0 {
		return nil
	}
	// The leader of a single slot needs no poll, but shares a read round with the gets.
	proofs, err := []readindex.Proof{{}}, error(nil)
	if !isLoneLeader(shares) || spec.Slots[0].Len() > 1 {
		proofs, err = s.opts.Polls.Prove(ctx, replicas)
	}
	if err == nil {
		r.deadline = shareDeadline(ctx, shares)
		for i, sh := range unproven {
			r.follow(sh, &proofs[i])
		}
		err = r.await(ctx)
	}
	if err != nil {
		return kverr.New(kverr.Deadline, "the read was canceled or timed out: %w", err)
	}
	return nil
}

func isLoneLeader(shares []share) bool { return len(shares) == 1 && shares[0].group.Role().Serves() }

// shareDeadline returns when replicas that are not ready are refused. A leader that is asked alone
// keeps no others waiting and is the client's last resort, so it waits as long as a View would.
func shareDeadline(ctx context.Context, shares []share) time.Time {
	if isLoneLeader(shares) {
		return reads.AwaitDeadline(ctx)
	}
	return time.Now().Add(nodeReadWait)
}

// isNewEnough reports whether a replica meets the level without asking anybody.
func (r *nodeRead) isNewEnough(sh *share) bool {
	g := sh.group
	switch r.spec.Level {
	case replica.Any:
		return true
	case replica.Session:
		return g.Applied().Current().Version >= r.minVersion(sh.arc)
	case replica.BoundedStale:
		index, known := g.Reads().RecentIndex(r.spec.MaxAge)
		recent := known && g.Applied().ServesAt(index)
		return recent && g.Applied().Current().Version >= r.minVersion(sh.arc)
	}
	return false
}

func (r *nodeRead) minVersion(arc shardmap.Arc) (least uint64) {
	all := r.spec.MinVersions
	for i := sort.Search(len(all), func(i int) bool { return all[i].Arc.To > arc.From }); i < len(all) && all[i].Arc.From < arc.To; i++ {
		least = max(least, all[i].Version)
	}
	return least
}

// follow acts on what the poll has found out about a replica.
func (r *nodeRead) follow(sh *share, proof *readindex.Proof) {
	g := sh.group
	if proof.Index == 0 {
		// A leader tries a round of its own. A follower refuses a linearizable read and names its
		// leader, because it would not know the shard time by which the leader lets keys expire.
		r.barrierFor(sh).Begin()
		return
	}
	if sh.served, sh.now = replica.ByFollower, proof.ShardTime; proof.Own {
		sh.served = replica.ByLeader
	}
	if r.spec.Level == replica.BoundedStale {
		g.Reads().NoteReadIndex(proof.Began, proof.Index)
	}
	if g.Applied().ServesAt(proof.Index) && !r.meetsWriters(g) {
		return
	}
	if !proof.Own {
		g.Role().Transport().AnnounceCommit(proof.Term, proof.Index)
	}
	r.barrierFor(sh).BeginAt(proof.Index, proof.Own)
}

// meetsWriters reports whether a replica that has applied its read index must wait for transactions (TX5).
func (r *nodeRead) meetsWriters(g *group.Group) bool {
	if r.spec.Range == nil || r.spec.SkipLocks {
		return false
	}
	return r.spec.Level == replica.Linearizable && g.Locks().Busy() && len(g.Locks().WritersIn(r.spec.Range.From, r.spec.Range.To)) > 0
}

// barrierFor returns a barrier that the share waits for.
func (r *nodeRead) barrierFor(sh *share) *reads.Barrier {
	spec := r.spec.ReadSpec
	spec.MinVersion, spec.AnyReplica = r.minVersion(sh.arc), false
	if r.spec.SkipLocks {
		spec.Range = nil
	}
	b := sh.group.Reads().NewBarrier(spec, r.deadline)
	r.waiting = append(r.waiting, waitingShare{sh, b})
	return b
}

// await waits for the barriers, which end by their deadline.
func (r *nodeRead) await(ctx context.Context) error {
	for _, w := range r.waiting {
		if w.served, w.err = w.barrier.Wait(ctx); w.served == replica.ByLeader {
			w.now = w.group.Writes().ScanTime()
		}
	}
	return ctx.Err()
}
