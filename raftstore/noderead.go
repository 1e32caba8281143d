package raftstore

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file makes the replicas of a node view as new as its level asks. A replica that is up to date
// costs a few atomic loads and a line in a shared poll. Only the others wait like a Read.

// nodeReadWait is how long a replica may keep the others of a node view waiting, after the poll.
const nodeReadWait = 500 * time.Millisecond

// share is the part that one replica has in a view of the node.
type share struct {
	group *Group
	arc   shardmap.Arc // the replica's when the read arrived
	epoch uint64       // of that arc
	err   error        // why the view leaves the replica out

	served  replica.ServedBy
	now     uint64 // shard time
	version uint64 // in the view
	index   uint64 // likewise

	// As they were before the view was opened.
	published *appliedState
	excisions uint64
}

// sharesOf returns the usable replicas that have some of the slots, in slot order.
func (s *Store) sharesOf(slots []shardmap.Arc, usable func(*shardmap.Record) bool) []share {
	groups := s.Groups()
	shares := make([]share, 0, min(len(groups), int(slots[len(slots)-1].To-slots[0].From)))
	for _, g := range groups {
		rec := &g.applied.Load().record
		i := sort.Search(len(slots), func(i int) bool { return slots[i].To > rec.Arc.From })
		if g.shard != shardmap.SystemShard && i < len(slots) && slots[i].From < rec.Arc.To && usable(rec) {
			shares = append(shares, share{group: g, arc: rec.Arc, epoch: rec.ArcEpoch, err: g.servesNobody(), served: replica.ByReplica})
		}
	}
	slices.SortFunc(shares, func(a, b share) int { return cmp.Compare(a.arc.From, b.arc.From) })
	return shares
}

// nodeRead brings shares to the level of a spec.
type nodeRead struct {
	spec     *replica.NodeReadSpec
	deadline time.Time
	waiting  []waitingShare
}

type waitingShare struct {
	*share
	call *readCall
	done chan struct{}
}

// makeCurrent returns once every share is as new as the spec asks or has an error, or when ctx ends.
func (s *Store) makeCurrent(ctx context.Context, spec *replica.NodeReadSpec, shares []share) error {
	r := nodeRead{spec: spec}
	unproven, replicas := make([]*share, 0, len(shares)), make([]readindex.Replica, 0, len(shares))
	for i := range shares {
		shares[i].group.batches.Suspend()
		if sh := &shares[i]; sh.err == nil && !r.isNewEnough(sh) {
			unproven, replicas = append(unproven, sh), append(replicas, (*polledGroup)(sh.group))
		}
	}
	if len(unproven) == 0 {
		return nil
	}
	proofs, err := s.polls.Prove(ctx, replicas)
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

// shareDeadline returns when replicas that are not ready are refused. A leader that is asked alone
// keeps no others waiting and is the client's last resort, so it waits as long as a View would.
func shareDeadline(ctx context.Context, shares []share) time.Time {
	if len(shares) == 1 && shares[0].group.serves() {
		return awaitDeadline(ctx)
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
		return g.applied.Load().version >= r.minVersion(sh.arc)
	case replica.BoundedStale:
		known := g.readIndex.Load()
		recent := known != nil && g.store.opts.Clock.Boot()-known.at <= r.spec.MaxAge && g.servesAt(known.index)
		return recent && g.applied.Load().version >= r.minVersion(sh.arc)
	}
	return false
}

// servesAt reports whether the replica has applied an index and is not frozen for a merge, in which
// case the index would not say how far its keys are.
func (g *Group) servesAt(index uint64) bool {
	applied := g.applied.Load()
	return applied.index >= index && !applied.lineage.Frozen()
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
		g.read(r.callFor(sh))
		return
	}
	if sh.served, sh.now = replica.ByFollower, proof.ShardTime; proof.Own {
		sh.served = replica.ByLeader
	}
	if r.spec.Level == replica.BoundedStale {
		g.noteReadIndex(proof.Began, proof.Index)
	}
	if g.servesAt(proof.Index) && !r.meetsWriters(g) {
		return
	}
	if !proof.Own {
		g.trans.AnnounceCommit(proof.Term, proof.Index)
	}
	c := r.callFor(sh)
	c.led, c.asked = proof.Own, !proof.Own
	if err := g.reads.admit(c); err != nil {
		c.refuse(phaseWaiting, err)
		return
	}
	g.release(proof.Index, []*readCall{c})
}

// meetsWriters reports whether a replica that has applied its read index must wait for transactions (TX5).
func (r *nodeRead) meetsWriters(g *Group) bool {
	return r.spec.Level == replica.Linearizable && g.locks.Busy() && len(g.locks.WritersIn(r.spec.Range.From, r.spec.Range.To)) > 0
}

// callFor returns a read without keys, which the share waits for.
func (r *nodeRead) callFor(sh *share) *readCall {
	c, done := &readCall{Read: &replica.Read{ReadSpec: r.spec.ReadSpec, Deadline: r.deadline}}, make(chan struct{})
	c.MinVersion, c.AnyReplica = r.minVersion(sh.arc), false
	c.Done = func(_ []replica.Value, _ uint64, err error) {
		sh.err = err
		close(done)
	}
	r.waiting = append(r.waiting, waitingShare{sh, c, done})
	return c
}

// await waits for the reads, which end by their deadline.
func (r *nodeRead) await(ctx context.Context) error {
	for _, w := range r.waiting {
		select {
		case <-w.done:
		case <-ctx.Done():
			w.group.drop(w.call, ctx.Err())
			<-w.done // one of the two was first
		}
		if w.served = w.call.Served; w.served == replica.ByLeader {
			w.now = w.group.scanTime()
		}
	}
	return ctx.Err()
}
