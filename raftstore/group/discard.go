package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides when a history that a repair gives up has ended (rule V1, docs/design/repair.md).

// discardTimeout is how long a leader waits for its Discard, which Raft may drop without notice.
const discardTimeout = 5 * time.Second

// DiscardHistory makes every replica report the watch positions issued so far as compacted. It is for
// a shard that has removed a replica with another history. This replica must lead.
// After an error the call can be repeated. Call it through raftstore.DiscardHistory, which refuses a frozen shard.
func (g *Group) DiscardHistory(ctx context.Context) error {
	t := g.role.Leadership()
	if t == nil || !t.Ready() {
		return g.role.Unavailable()
	}
	if err := g.discard(ctx, t, g.role.ShardNow()); err != nil {
		return fmt.Errorf("shard %d: discard the history of the removed replica: %w", g.shard, err)
	}
	return nil
}

// discardRolledBack ends the history that an old data directory may have lost, before a new leader serves.
// A shard with a version from after this node's start has had another leader; see RequestDiscards.
// It returns false if the leadership ends first.
func (g *Group) discardRolledBack(t *role.Leadership) bool {
	if !g.env.MaybeRolledBack || g.shard == shardmap.SystemShard {
		return true
	}
	now, _ := t.ShardNow(g.env.Clock) // the term's first entry has set the clock
	// The start is dated in shard time, because this node's wall clock may be wrong.
	started := now - uint64((g.env.Clock.Mono() - g.env.Opened).Microseconds())
	if g.applied.Current().Version > started {
		return true
	}
	for {
		if err := g.discard(context.Background(), t, now); !errors.Is(err, context.DeadlineExceeded) {
			return err == nil
		}
	}
}

// discardCatchUp is how long a replica waits to see whether its leader has discarded already.
const discardCatchUp = 250 * time.Millisecond

// RequestDiscard reports whether the shard has had its discard, or needs none.
func (g *Group) RequestDiscard(ctx context.Context, ask func(context.Context, shardmap.Record) error) bool {
	leader, known := g.Leader()
	if !known {
		return false
	}
	if leader.Term == g.openedTerm { // it has led since before the copy was made, so it has lost nothing
		return true
	}
	brief, cancel := context.WithTimeout(ctx, discardCatchUp)
	defer cancel()
	_, _ = g.reads.Await(brief, replica.ReadSpec{AnyReplica: true}) // a failure costs at most a second discard
	if g.discardTerm.Load() >= leader.Term {
		return true
	}
	ctx, cancel = context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	return ask(ctx, g.Record()) == nil
}

// noteOpenedTerm runs before Raft starts. Without a readable last entry, it uses the applied one.
func (g *Group) noteOpenedTerm() {
	if !g.env.MaybeRolledBack {
		return
	}
	_, g.openedTerm = g.machine.Applied()
	var entry raft.Log
	if last, err := g.log.LastIndex(); err == nil && g.log.GetLog(last, &entry) == nil {
		g.openedTerm = entry.Term
	}
}

// discard proposes a Discard, and waits until it is applied.
func (g *Group) discard(ctx context.Context, t *role.Leadership, shardTime uint64) error {
	ctx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	g.role.Raft().Apply(state.Discard{ShardTime: shardTime}.AppendTo(nil), 0) // its future may never resolve
	return g.role.PollUntil(ctx, t, func() bool { return g.discarded.Load() >= shardTime })
}
