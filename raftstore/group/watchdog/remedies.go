package watchdog

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// remedyBackoff is how soon a remedy may be repeated. It starts again when the remedy was not needed for
// four times as long.
var remedyBackoff = backoff.Policy{First: time.Minute, Longest: time.Hour}

// outcome says what became of a remedy that was begun.
type outcome uint8

const (
	notNeeded outcome = iota // on a closer look nothing was wrong
	acted
)

// repeats spaces out one remedy of one replica.
type repeats struct {
	last  time.Time
	count int
}

func (b *repeats) allows(now time.Time) bool { return now.Sub(b.last) >= remedyBackoff.Pause(b.count) }

func (b *repeats) spend(now time.Time) {
	if now.Sub(b.last) > 4*remedyBackoff.Pause(b.count) {
		b.count = 0
	}
	b.count++
	b.last = now
}

// apply begins a remedy, unless another runs or it is too soon for this one, and
// reports whether it did.
func (w *Watchdog) apply(c *replicaCheck, what remedy, now time.Time, stood time.Duration, do func() outcome) bool {
	b := c.backoffs[what]
	if b == nil {
		b = new(repeats)
		c.backoffs[what] = b
	}
	if !b.allows(now) {
		return false
	}
	select {
	case <-w.idle:
	default:
		return false // the next tick asks again
	}
	if what == remedyStuckTransfer {
		c.asked = now // a question; only the answer may lead to a restart, which has its own limit
	} else {
		b.spend(now)
	}
	g := c.group
	w.remedies.Go(func() {
		defer func() { w.idle <- struct{}{} }()
		if do() == acted {
			w.opts.Logger.Warn("watchdog acted", "shard", g.Shard(), "replica", g.Replica(), "reason", string(what),
				"stood_still", stood.Round(time.Millisecond))
		}
	})
	return true
}

// restartFor restarts the group in place. A leader stays away long enough for the
// others to elect one of them: its log is often the longest, so it would be elected
// again at once.
func (w *Watchdog) restartFor(g *group.Group, why string, wasLeader bool) {
	pause := time.Duration(0)
	if wasLeader {
		pause = 4 * w.opts.Election.Timeout()
	}
	if err := w.opts.Restart(g, why, func() error { return w.engine.Pause(pause) }); err != nil {
		w.opts.Logger.Warn("watchdog could not restart a group in place", "shard", g.Shard(), "reason", why, "err", err)
	}
}

// restartStuckTransfer restarts a leader in which a leadership transfer got stuck.
func (w *Watchdog) restartStuckTransfer(g *group.Group) outcome {
	if set, known := g.Role().TransferFlag(); !known || !set {
		return notNeeded
	}
	w.counters.stuckTransfers.Add(1)
	w.restartFor(g, "raft refuses writes because of a leadership transfer that never ended", false)
	return acted
}

// resolveCommitStall hands over to whichever voter answers, and restarts the group if
// it leads all the same.
func (w *Watchdog) resolveCommitStall(g *group.Group) outcome {
	t := g.Role().Leadership()
	if t == nil {
		return notNeeded
	}
	w.counters.commitStalls.Add(1)
	why := "proposals are not being committed although a majority of voters is reachable"
	if err := g.Role().ForceTransfer(t); err != nil && !g.Applied().IsClosing() {
		w.restartFor(g, fmt.Sprintf("%s; %v", why, err), true)
	}
	return acted
}

// interruptCalls ends the leader's calls to a follower, so that raft calls it again.
func (w *Watchdog) interruptCalls(g *group.Group, id raft.ServerID) outcome {
	w.counters.stuckFollowers.Add(1)
	g.Role().Transport().Interrupt(id)
	return acted
}

// stepDownFor hands over a leadership under which a follower does not move. If the cause
// is not on this side the next leader finds the same, and waits twice as long before it
// does this.
func (w *Watchdog) stepDownFor(g *group.Group, t *role.Leadership, id raft.ServerID) outcome {
	node, _, err := transport.ParseServerID(string(id))
	if err != nil || g.Role().Leadership() != t {
		return notNeeded
	}
	w.counters.stuckFollowers.Add(1)
	ctx, cancel := context.WithTimeout(context.Background(), group.HandOverTimeout)
	defer cancel()
	err = g.HandOver(ctx, t, role.Successor{Not: []shardmap.NodeID{node}})
	// Without another voter to lead, a restart here would only cost the shard its
	// leader for as long as the follower is the other half of the majority.
	if errors.Is(err, role.ErrStuck) || errors.Is(err, role.ErrFailedTransfer) {
		w.restartFor(g, fmt.Sprintf("follower %s is reachable but is not making progress; %v", node.Short(), err), true)
	} else if err != nil {
		w.opts.Logger.Warn("watchdog could not transfer leadership", "shard", g.Shard(), "follower", node, "err", err)
	}
	return acted
}

// restartLagging restarts a follower that does not move although it hears its leader.
func (w *Watchdog) restartLagging(g *group.Group) outcome {
	w.counters.laggingReplicas.Add(1)
	w.restartFor(g, "the replica is in contact with its leader but is not keeping up with its commits", false)
	return acted
}
