package raftstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// drainPoll is how often a transfer looks whether the proposals in flight are
// gone, and whether its target has caught up.
const drainPoll = 2 * time.Millisecond

// successor says who may take a leadership over; any voter if it is zero.
type successor struct {
	to  shardmap.NodeID   // the only one
	not []shardmap.NodeID // none of these
	// withSpace leaves out nodes that are short of disk space. Without it they are chosen
	// where nobody else is fit.
	withSpace bool
}

// TransferLeadership hands the shard's leadership to the voter on node to, or, when to
// is empty, to one that is prepared and has disk space. The target must answer within a few
// election timeouts. Then writes are refused, those in flight are waited for, and
// the target must have the whole log within an election timeout: raft answers a
// proposal made during a transfer through its future only, which nobody here
// waits for.
func (g *Group) TransferLeadership(ctx context.Context, to shardmap.NodeID) error {
	t := g.leadership.Load()
	if t == nil {
		return g.unavailable()
	}
	if to == g.store.opts.Self {
		return nil
	}
	return g.transfer(ctx, t, successor{to: to, withSpace: to == ""})
}

func (g *Group) transfer(ctx context.Context, t *leadership, who successor) error {
	err := g.handOver(ctx, t, who)
	if !errors.Is(err, errStuck) {
		return err
	}
	// Raft still counts a transfer as under way, and then every proposal of this
	// term is refused through a future nobody waits for (upstream #696). A restarted
	// group has no such memory.
	return errors.Join(err, g.store.restart(g, "a leadership transfer got stuck"))
}

var (
	// errNobodyFit marks a transfer for which raft was not even asked.
	errNobodyFit = errors.New("no voter is eligible to become leader")
	// errFailedTransfer marks a transfer that raft was asked for and gave up: the
	// shard is led here as before.
	errFailedTransfer = errors.New("the leadership transfer timed out")
	// errStuck marks one that raft neither finished nor gave up.
	errStuck = errors.New("raft neither completed nor aborted the leadership transfer")
)

// handOver is a transfer without the restart that a stuck one asks for. ctx bounds
// the waiting for the target and for writes in flight; the rest takes a few
// election timeouts at most.
func (g *Group) handOver(ctx context.Context, t *leadership, who successor) error {
	for start := time.Now(); ; {
		if _, err := g.awaitTarget(ctx, t, who, false); err != nil {
			return err
		}
		resumeOwn := g.giveUpLeaderLease(ctx, t)
		resume := g.offerLeasesBack(ctx, t)
		err := g.handOverNow(ctx, t, who)
		resume()
		resumeOwn()
		// A target that had just gone away may come back, or another one be fit.
		if !errors.Is(err, errNobodyFit) && !errors.Is(err, errFailedTransfer) ||
			time.Since(start) > handOverTries*g.store.election.Timeout() || ctx.Err() != nil {
			return err
		}
	}
}

// handOverTries is for how many election timeouts a transfer is tried again, and
// how long a target is waited for each time.
const handOverTries = 5

// handOverNow is the part in which writes are refused.
func (g *Group) handOverNow(ctx context.Context, t *leadership, who successor) error {
	if !g.transferring.CompareAndSwap(false, true) {
		return kverr.New(kverr.Conflict, "shard %d: a leadership transfer is in progress", g.shard)
	}
	defer g.transferring.Store(false)
	if g.changeAsked.Load() || !g.membersApplied(g.Record()) { // raft answers no question about a transfer meanwhile
		return kverr.New(kverr.Conflict, "shard %d: a membership change is in progress", g.shard)
	}
	if err := g.drain(ctx, t); err != nil {
		return err // nothing was asked of raft yet
	}
	defer g.queue.open(func() bool { return g.current(t) })
	target, err := g.awaitTarget(ctx, t, who, true)
	if err != nil {
		return err
	}
	g.store.opts.Failpoints.Hit(failpoint.TransferBegun)
	return g.askRaft(t, target)
}

// cordonGrace is the fraction of awaitTarget's time for which a cordoned voter is passed over, since
// another one may be only an acknowledgment behind it.
const cordonGrace = 10

// awaitTarget waits for a voter that is fit to take over: while writes go on, one
// that answers, for a few election timeouts; later one that has the whole log too,
// for one. Raft itself asks whoever it is told to: one that does not answer, or
// lacks half the log, blocks all writes until it gives up, and two such attempts
// can leave it refusing writes for ever (upstream #696).
func (g *Group) awaitTarget(ctx context.Context, t *leadership, who successor, whole bool) (voter, error) {
	limit := g.electionTimeout()
	if !whole {
		limit *= handOverTries
	}
	late := time.NewTimer(limit)
	defer late.Stop()
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	for began := time.Now(); ; {
		target, err := g.fitVoter(t, who, whole)
		if err == nil && who.to == "" && g.store.cordoned(target.node) && time.Since(began) < limit/cordonGrace {
			err = kverr.New(kverr.Unavailable, "shard %d: only a cordoned node is ready to become leader", g.shard)
		}
		if err == nil || kverr.KindOf(err) == kverr.Invalid {
			return target, err
		}
		select {
		case <-t.done:
			return voter{}, g.notServing()
		case <-g.closing:
			return voter{}, kverr.New(kverr.Closed, "shard %d: the node is stopping", g.shard)
		case <-ctx.Done():
			return voter{}, fmt.Errorf("%w (%w)", err, ctx.Err())
		case <-late.C:
			return voter{}, kverr.New(kverr.Unavailable, "%w: %v", errNobodyFit, err)
		case <-tick.C:
		}
	}
}

// fitVoter is a voter that is fit, or why there is none.
func (g *Group) fitVoter(t *leadership, who successor, whole bool) (voter, error) {
	set, err := g.voterSet()
	if err != nil {
		return voter{}, err
	}
	if who.to == "" && len(set.others) == 0 {
		return voter{}, kverr.New(kverr.Invalid, "shard %d: there is no other voter to transfer leadership to", g.shard)
	}
	why, named := error(nil), false
	var short, cordoned voter
	for _, v := range set.others {
		if who.to != "" && v.node != who.to || slices.Contains(who.not, v.node) {
			continue
		}
		named = true
		if unfit := g.unfit(t, v, whole); unfit != nil {
			why = unfit
			continue
		}
		if who.to == "" && g.lowSpace(v) {
			short = v
			continue
		}
		if who.to == "" && g.store.cordoned(v.node) {
			cordoned = v
			continue
		}
		return v, nil
	}
	switch {
	case cordoned.node != "":
		return cordoned, nil
	case short.node != "" && !who.withSpace:
		return short, nil
	case short.node != "" && why == nil:
		why = kverr.New(kverr.Unavailable, "shard %d: node %s is low on disk space; it becomes leader only if it is the explicit target", g.shard, short.node.Short())
	case who.to != "" && !named:
		return voter{}, kverr.New(kverr.Invalid, "shard %d: node %s is not a voter of this shard", g.shard, who.to.Short())
	case why == nil: // all others are excluded
		return voter{}, kverr.New(kverr.Unavailable, "shard %d: no other voter is eligible to become leader", g.shard)
	}
	return voter{}, why
}

// cordoned reports whether a node should lead only if no other can.
func (s *Store) cordoned(node shardmap.NodeID) bool {
	return s.opts.Cordoned != nil && s.opts.Cordoned(node)
}

// unfit says why a voter cannot take over now.
func (g *Group) unfit(t *leadership, v voter, whole bool) error {
	p, known := g.trans.FollowerProgress(transport.ServerID(v.node, v.replica))
	last := g.raft.LastIndex()
	switch {
	case !known || p.Term != t.term || p.LastContact.IsZero():
		return kverr.New(kverr.Unavailable, "shard %d: node %s has not responded to this leader yet", g.shard, v.node.Short())
	case time.Since(p.LastContact) > g.store.election.Timeout():
		return kverr.New(kverr.Unavailable, "shard %d: node %s has not responded for %s",
			g.shard, v.node.Short(), time.Since(p.LastContact).Round(time.Millisecond))
	case p.Snapshot:
		return kverr.New(kverr.Unavailable, "shard %d: node %s is behind: it needs a snapshot", g.shard, v.node.Short())
	case p.Deferring:
		return kverr.New(kverr.Unavailable, "shard %d: node %s is behind: it has applied the log up to index %d of %d",
			g.shard, v.node.Short(), p.Applied, last)
	case whole && p.Acked < last:
		return kverr.New(kverr.Unavailable, "shard %d: node %s is behind: it has replicated the log up to index %d of %d",
			g.shard, v.node.Short(), p.Acked, last)
	}
	return nil
}

// askRaft has raft hand the leadership to a voter and waits until this replica does
// not lead any more. As with proposals, raft's future may never resolve: its main loop can
// hang in a log write. So raft is asked now and then whether it is still at it; it
// gives up after one election timeout, and its flag may stay set for another.
func (g *Group) askRaft(t *leadership, v voter) error {
	g.transferTo(v)
	g.store.opts.Failpoints.Hit(failpoint.TransferAsked)
	late := time.NewTimer(2*g.electionTimeout() + transferSlack)
	defer late.Stop()
	look := time.NewTicker(g.store.election.Timeout() / 4)
	defer look.Stop()
	for {
		select {
		case <-t.done:
			return nil
		case <-g.closing:
			return kverr.New(kverr.Closed, "shard %d: the node is stopping", g.shard)
		case <-look.C:
			if set, known := g.transferFlag(); known && !set && g.leads(t) {
				return kverr.New(kverr.Unavailable, "shard %d: transfer leadership to node %s: %w", g.shard, v.node.Short(), errFailedTransfer)
			}
		case <-late.C:
			return kverr.New(kverr.Unavailable, "shard %d: transfer leadership to node %s: %w", g.shard, v.node.Short(), errStuck)
		}
	}
}

// transferTo asks raft and does not wait.
func (g *Group) transferTo(v voter) {
	id := transport.ServerID(v.node, v.replica)
	g.raft.LeadershipTransferToServer(id, raft.ServerAddress(id))
}

// leads reports whether raft still leads this term: the leadership ends a moment after
// that.
func (g *Group) leads(t *leadership) bool {
	term, leads := g.leading()
	return leads && term == t.term
}

// transferSlack is for the steps on the way beside raft's own timeouts.
const transferSlack = 100 * time.Millisecond

// flagTimeout bounds the question whether raft counts a transfer as under way.
// Its main loop answers at once or is in a log write.
const flagTimeout = 100 * time.Millisecond

// transferFlag reports whether raft counts a leadership transfer as under way and
// so refuses everything but that. Raft shows the flag in its answers only, so it
// is asked for something that it must refuse otherwise: to make this replica the
// voter that it is, as of a configuration that does not exist. This future does
// resolve: once raft has taken the request its main loop answers it at once.
func (g *Group) transferFlag() (set, known bool) {
	err := g.raft.AddVoter(g.self, raft.ServerAddress(g.self), math.MaxUint64, flagTimeout).Error()
	switch {
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return true, true
	case errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrRaftShutdown):
		return false, false
	}
	return false, true
}

// drain waits until no proposal of the leadership is queued or in flight, and closes the
// queue at that moment: a write may be on its way into it since before the transfer.
func (g *Group) drain(ctx context.Context, t *leadership) error {
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	for {
		if g.queue.closeIdle(g.unavailable(), func() bool { return g.current(t) }) {
			return nil
		}
		select {
		case <-t.done:
			return g.notServing()
		case <-g.closing:
			return kverr.New(kverr.Closed, "shard %d: the node is stopping", g.shard)
		case <-ctx.Done():
			return fmt.Errorf("shard %d: wait for writes in flight: %w", g.shard, ctx.Err())
		case <-tick.C:
		}
	}
}

// forceTransfer asks raft to hand over with writes still in flight: what they became
// is told by the log or, as after any loss of leadership, is unknown.
func (g *Group) forceTransfer(t *leadership) error {
	if !g.transferring.CompareAndSwap(false, true) {
		return kverr.New(kverr.Conflict, "a leadership transfer is in progress")
	}
	defer g.transferring.Store(false)
	set, err := g.voterSet()
	if err != nil {
		return err
	}
	var best voter
	var most transport.Progress
	for _, v := range set.others {
		p, known := g.trans.FollowerProgress(transport.ServerID(v.node, v.replica))
		if known && p.Term == t.term && time.Since(p.LastContact) <= g.store.election.Timeout() && p.Acked >= most.Acked {
			best, most = v, p
		}
	}
	if best.node == "" {
		return kverr.New(kverr.Unavailable, "no eligible voter is reachable")
	}
	return g.askRaft(t, best)
}
