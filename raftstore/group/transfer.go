package group

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/shardmap"
)

// HandOverTimeout is how long a transfer that the node itself has decided on waits for writes in flight.
const HandOverTimeout = 2 * time.Second

// TransferLeadership hands the shard's leadership to the voter on node to, or, when to
// is empty, to one that is prepared and has disk space. The target must answer within a few
// election timeouts. Then writes are refused, those in flight are waited for, and
// the target must have the whole log within an election timeout: raft answers a
// proposal made during a transfer through its future only, which nobody here
// waits for.
func (g *Group) TransferLeadership(ctx context.Context, to shardmap.NodeID) error {
	t := g.role.Leadership()
	if t == nil {
		return g.role.Unavailable()
	}
	if to == g.env.Self {
		return nil
	}
	return g.transfer(ctx, t, role.Successor{To: to, WithSpace: to == ""})
}

func (g *Group) transfer(ctx context.Context, t *role.Leadership, who role.Successor) error {
	err := g.HandOver(ctx, t, who)
	if !errors.Is(err, role.ErrStuck) {
		return err
	}
	// Raft still counts a transfer as under way, and then every proposal of this
	// term is refused through a future nobody waits for (upstream #696). A restarted
	// group has no such memory.
	return errors.Join(err, g.env.Host.Restart(g, "a leadership transfer got stuck"))
}

// HandOver is a transfer without the restart that a stuck one asks for. ctx bounds
// the waiting for the target and for writes in flight; the rest takes a few
// election timeouts at most.
func (g *Group) HandOver(ctx context.Context, t *role.Leadership, who role.Successor) error {
	for start := time.Now(); ; {
		if _, err := g.role.AwaitTarget(ctx, t, who, false); err != nil {
			return err
		}
		resumeOwn := g.writes.GiveUpLeaderLease(ctx, t)
		resume := g.offerLeasesBack(ctx, t)
		err := g.handOverNow(ctx, t, who)
		resume()
		resumeOwn()
		// A target that had just gone away may come back, or another one be fit.
		if !errors.Is(err, role.ErrNobodyFit) && !errors.Is(err, role.ErrFailedTransfer) ||
			time.Since(start) > role.HandOverTries*g.env.Roles.Election.Timeout() || ctx.Err() != nil {
			return err
		}
	}
}

// handOverNow is the part in which writes are refused.
func (g *Group) handOverNow(ctx context.Context, t *role.Leadership, who role.Successor) error {
	if !g.role.BeginTransfer() {
		return kverr.New(kverr.Conflict, "shard %d: a leadership transfer is in progress", g.shard)
	}
	defer g.role.EndTransfer()
	if g.changeAsked.Load() || !g.role.MembersApplied(g.Record()) { // raft answers no question about a transfer meanwhile
		return kverr.New(kverr.Conflict, "shard %d: a membership change is in progress", g.shard)
	}
	if err := g.writes.Drain(ctx, t); err != nil {
		return err // nothing was asked of raft yet
	}
	defer g.writes.Open(t)
	target, err := g.role.AwaitTarget(ctx, t, who, true)
	if err != nil {
		return err
	}
	g.env.Failpoints.Hit(failpoint.TransferBegun)
	return g.role.AskRaft(t, target)
}

// Yield transfers a leadership and logs the outcome. condition completes "this node" with the reason.
func (g *Group) Yield(t *role.Leadership, who role.Successor, condition string) {
	ctx, cancel := context.WithTimeout(context.Background(), HandOverTimeout)
	defer cancel()
	logger := g.env.Logger.With("shard", g.shard)
	_, err := g.role.FitVoter(t, who, false) // the other shards must not wait for a voter that is excluded
	if err == nil {
		err = g.transfer(ctx, t, who)
	}
	if err != nil {
		logger.Warn("this node "+condition+" and could not transfer leadership", "err", err, "nodes_with_broken_links", who.Not)
		return
	}
	logger.Info("this node " + condition + " and transferred leadership")
}
