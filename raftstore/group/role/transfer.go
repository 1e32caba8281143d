package role

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// DrainPoll is how often a transfer looks whether the proposals in flight are
// gone, and whether its target has caught up.
const DrainPoll = 2 * time.Millisecond

// Successor says who may take a leadership over; any voter if it is zero.
type Successor struct {
	To  shardmap.NodeID   // the only one
	Not []shardmap.NodeID // none of these
	// WithSpace leaves out nodes that are short of disk space. Without it they are chosen
	// where nobody else is fit.
	WithSpace bool
}

var (
	// ErrNobodyFit marks a transfer for which raft was not even asked.
	ErrNobodyFit = errors.New("no voter is eligible to become leader")
	// ErrFailedTransfer marks a transfer that raft was asked for and gave up: the
	// shard is led here as before.
	ErrFailedTransfer = errors.New("the leadership transfer timed out")
	// ErrStuck marks one that raft neither finished nor gave up.
	ErrStuck = errors.New("raft neither completed nor aborted the leadership transfer")
)

// HandOverTries is for how many election timeouts a transfer is tried again, and
// how long a target is waited for each time.
const HandOverTries = 5

// BeginTransfer makes the replica refuse writes, and returns false if a transfer is in progress.
func (r *Role) BeginTransfer() bool { return r.transferring.CompareAndSwap(false, true) }

// EndTransfer ends a successful BeginTransfer.
func (r *Role) EndTransfer() { r.transferring.Store(false) }

// Transferring reports whether a leadership transfer is in progress.
func (r *Role) Transferring() bool { return r.transferring.Load() }

// cordonGrace is the fraction of AwaitTarget's time for which a cordoned voter is passed over, since
// another one may be only an acknowledgment behind it.
const cordonGrace = 10

// AwaitTarget waits for a voter that is fit to take over: while writes go on, one
// that answers, for a few election timeouts; later one that has the whole log too,
// for one. Raft itself asks whoever it is told to: one that does not answer, or
// lacks half the log, blocks all writes until it gives up, and two such attempts
// can leave it refusing writes for ever (upstream #696).
func (r *Role) AwaitTarget(ctx context.Context, t *Leadership, who Successor, whole bool) (Voter, error) {
	limit := r.electionTimeout()
	if !whole {
		limit *= HandOverTries
	}
	late := time.NewTimer(limit)
	defer late.Stop()
	tick := time.NewTicker(DrainPoll)
	defer tick.Stop()
	for began := time.Now(); ; {
		target, err := r.FitVoter(t, who, whole)
		if err == nil && who.To == "" && r.shared.cordoned(target.Node) && time.Since(began) < limit/cordonGrace {
			err = kverr.New(kverr.Unavailable, "shard %d: only a cordoned node is ready to become leader", r.shard)
		}
		if err == nil && whole && who.To == "" {
			r.lastChoice.Store(uint64(target.Replica))
		}
		if err == nil || kverr.KindOf(err) == kverr.Invalid {
			return target, err
		}
		select {
		case <-t.done:
			return Voter{}, r.NotServing()
		case <-r.closing:
			return Voter{}, kverr.New(kverr.Closed, "shard %d: the node is stopping", r.shard)
		case <-ctx.Done():
			return Voter{}, fmt.Errorf("%w (%w)", err, ctx.Err())
		case <-late.C:
			return Voter{}, kverr.New(kverr.Unavailable, "%w: %v", ErrNobodyFit, err)
		case <-tick.C:
		}
	}
}

// FitVoter is a voter that is fit, or why there is none.
func (r *Role) FitVoter(t *Leadership, who Successor, whole bool) (Voter, error) {
	set, err := r.Voters()
	if err != nil {
		return Voter{}, err
	}
	if who.To == "" && len(set.Others) == 0 {
		return Voter{}, kverr.New(kverr.Invalid, "shard %d: there is no other voter to transfer leadership to", r.shard)
	}
	why, named := error(nil), false
	var short, cordoned Voter
	for _, v := range r.inTurn(set.Others) {
		if who.To != "" && v.Node != who.To || slices.Contains(who.Not, v.Node) {
			continue
		}
		named = true
		if unfit := r.Unfit(t, v, whole); unfit != nil {
			why = unfit
			continue
		}
		if who.To == "" && r.LowSpace(v) {
			short = cmp.Or(short, v)
			continue
		}
		if who.To == "" && r.shared.cordoned(v.Node) {
			cordoned = cmp.Or(cordoned, v)
			continue
		}
		return v, nil
	}
	switch {
	case cordoned.Node != "":
		return cordoned, nil
	case short.Node != "" && !who.WithSpace:
		return short, nil
	case short.Node != "" && why == nil:
		why = kverr.New(kverr.Unavailable, "shard %d: node %s is low on disk space; it becomes leader only if it is the explicit target", r.shard, short.Node.Short())
	case who.To != "" && !named:
		return Voter{}, kverr.New(kverr.Invalid, "shard %d: node %s is not a voter of this shard", r.shard, who.To.Short())
	case why == nil: // all others are excluded
		return Voter{}, kverr.New(kverr.Unavailable, "shard %d: no other voter is eligible to become leader", r.shard)
	}
	return Voter{}, why
}

// inTurn orders the voters so that the last choice comes last. A leader cannot see whether a successor
// reaches a quorum. If the successor does not, this replica may be elected again, and must try another.
func (r *Role) inTurn(voters []Voter) []Voter {
	last := shardmap.ReplicaID(r.lastChoice.Load())
	next := 1 + slices.IndexFunc(voters, func(v Voter) bool { return v.Replica == last })
	return slices.Concat(voters[next:], voters[:next])
}

// cordoned reports whether a node should lead only if no other can.
func (s *Shared) cordoned(node shardmap.NodeID) bool {
	return s.Cordoned != nil && s.Cordoned(node)
}

// Unfit says why a voter cannot take over now.
func (r *Role) Unfit(t *Leadership, v Voter, whole bool) error {
	p, known := r.trans.FollowerProgress(transport.ServerID(v.Node, v.Replica))
	last := r.raft.LastIndex()
	switch {
	case !known || p.Term != t.Term || p.LastContact.IsZero():
		return kverr.New(kverr.Unavailable, "shard %d: node %s has not responded to this leader yet", r.shard, v.Node.Short())
	case time.Since(p.LastContact) > r.shared.Election.Timeout():
		return kverr.New(kverr.Unavailable, "shard %d: node %s has not responded for %s",
			r.shard, v.Node.Short(), time.Since(p.LastContact).Round(time.Millisecond))
	case p.Snapshot:
		return kverr.New(kverr.Unavailable, "shard %d: node %s is behind: it needs a snapshot", r.shard, v.Node.Short())
	case p.Deferring:
		return kverr.New(kverr.Unavailable, "shard %d: node %s is behind: it has applied the log up to index %d of %d",
			r.shard, v.Node.Short(), p.Applied, last)
	case whole && p.Acked < last:
		return kverr.New(kverr.Unavailable, "shard %d: node %s is behind: it has replicated the log up to index %d of %d",
			r.shard, v.Node.Short(), p.Acked, last)
	}
	return nil
}

// AskRaft has raft hand the leadership to a voter and waits until this replica does
// not lead any more. As with proposals, raft's future may never resolve: its main loop can
// hang in a log write. So raft is asked now and then whether it is still at it; it
// gives up after one election timeout, and its flag may stay set for another.
func (r *Role) AskRaft(t *Leadership, v Voter) error {
	r.TransferTo(v)
	r.shared.Failpoints.Hit(failpoint.TransferAsked)
	late := time.NewTimer(2*r.electionTimeout() + transferSlack)
	defer late.Stop()
	look := time.NewTicker(r.shared.Election.Timeout() / 4)
	defer look.Stop()
	for {
		select {
		case <-t.done:
			return nil
		case <-r.closing:
			return kverr.New(kverr.Closed, "shard %d: the node is stopping", r.shard)
		case <-look.C:
			if set, known := r.TransferFlag(); known && !set && r.stillLeads(t) {
				return kverr.New(kverr.Unavailable, "shard %d: transfer leadership to node %s: %w", r.shard, v.Node.Short(), ErrFailedTransfer)
			}
		case <-late.C:
			return kverr.New(kverr.Unavailable, "shard %d: transfer leadership to node %s: %w", r.shard, v.Node.Short(), ErrStuck)
		}
	}
}

// TransferTo asks raft and does not wait.
func (r *Role) TransferTo(v Voter) {
	id := transport.ServerID(v.Node, v.Replica)
	r.raft.LeadershipTransferToServer(id, raft.ServerAddress(id))
}

// transferSlack is for the steps on the way beside raft's own timeouts.
const transferSlack = 100 * time.Millisecond

// flagTimeout bounds the question whether raft counts a transfer as under way.
// Its main loop answers at once or is in a log write.
const flagTimeout = 100 * time.Millisecond

// TransferFlag reports whether raft counts a leadership transfer as under way and
// so refuses everything but that. Raft shows the flag in its answers only, so it
// is asked for something that it must refuse otherwise: to make this replica the
// voter that it is, as of a configuration that does not exist. This future does
// resolve: once raft has taken the request its main loop answers it at once.
func (r *Role) TransferFlag() (set, known bool) {
	err := r.raft.AddVoter(r.self, raft.ServerAddress(r.self), math.MaxUint64, flagTimeout).Error()
	switch {
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return true, true
	case errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrRaftShutdown):
		return false, false
	}
	return false, true
}

// ForceTransfer asks raft to hand over with writes still in flight: what they became
// is told by the log or, as after any loss of leadership, is unknown.
func (r *Role) ForceTransfer(t *Leadership) error {
	if !r.BeginTransfer() {
		return kverr.New(kverr.Conflict, "a leadership transfer is in progress")
	}
	defer r.EndTransfer()
	set, err := r.Voters()
	if err != nil {
		return err
	}
	var best Voter
	var most transport.Progress
	for _, v := range set.Others {
		p, known := r.trans.FollowerProgress(transport.ServerID(v.Node, v.Replica))
		if known && p.Term == t.Term && time.Since(p.LastContact) <= r.shared.Election.Timeout() && p.Acked >= most.Acked {
			best, most = v, p
		}
	}
	if best.Node == "" {
		return kverr.New(kverr.Unavailable, "no eligible voter is reachable")
	}
	return r.AskRaft(t, best)
}
