package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// maxTimesApart is how far the shard times of two shards may be apart that are merged: their
// keys' deadlines come early or late by as much. The clocks of one node may differ by nearly as
// much anyway (maxClockDrift).
const maxTimesApart = 250 * time.Millisecond

// Merge takes a step of a merge, if this replica leads the shard whose log it belongs to, and
// returns the shard's record then. A repeated step that was taken is no error. When ctx ends
// first the outcome is unknown: the record tells, sooner or later.
//
// The steps are MergeFreeze, then MergeReady on every node, then MergeCommit. Whatever goes
// wrong before that is answered by MergeAbort and MergeThaw, in this order. The left shard's log
// decides: who asks for MergeCommit or MergeAbort sees in the record which it was.
func (g *Group) Merge(ctx context.Context, s state.Merge) (shardmap.Record, error) {
	return g.proposeStep(ctx, s, g.admitStep)
}

// Thaw is MergeThaw without the proof that the left shard has aborted the merge. The caller must
// know that the left shard is fenced.
func (g *Group) Thaw(ctx context.Context, left, right shardmap.Record) (shardmap.Record, error) {
	return g.proposeStep(ctx, state.Merge{Step: state.MergeThaw, Left: left, Right: right},
		func(context.Context, *role.Leadership, *state.Merge) error { return nil })
}

func (g *Group) proposeStep(ctx context.Context, s state.Merge, admit func(context.Context, *role.Leadership, *state.Merge) error) (shardmap.Record, error) {
	t := g.role.Leadership()
	if t == nil || !t.Ready() {
		return g.Record(), g.role.Unavailable()
	}
	if !g.changing.CompareAndSwap(false, true) {
		return g.Record(), kverr.New(kverr.Unavailable, "shard %d: a split, merge or membership change is in progress", g.shard)
	}
	defer g.changing.Store(false)
	if g.tookStep(&s) {
		return g.Record(), nil
	}
	if err := admit(ctx, t, &s); err != nil {
		return g.Record(), err
	}
	resume := func() {}
	if s.Step == state.MergeFreeze {
		var err error
		if resume, err = g.releaseLeases(ctx, t); err != nil {
			return g.Record(), err
		}
	}
	defer resume()
	g.changeAsked.Store(true) // before the look at transferring: handOverNow does the reverse
	defer g.changeAsked.Store(false)
	if g.role.Transferring() { // raft would refuse the entry, in silence
		return g.Record(), kverr.New(kverr.Unavailable, "shard %d: a leadership transfer is in progress", g.shard)
	}
	s.Term = t.Term
	s.ShardTime, _ = t.ShardNow(g.env.Clock)
	entry := s.AppendTo(nil)
	g.role.Raft().Apply(entry, 0) // its future may never resolve
	resume()
	if err := g.role.PollUntil(ctx, t, func() bool { return g.tookStep(&s) }); err != nil {
		return g.Record(), kverr.New(kverr.OutcomeUnknown, "shard %d: merge: %w", g.shard, err)
	}
	// The followers learn with the next entry that this one is committed, and the keys wait for
	// them. Once more it does nothing.
	g.role.Raft().Apply(entry, 0)
	return g.Record(), nil
}

// tookStep reports whether a step has come about, or another one that rules it out.
func (g *Group) tookStep(s *state.Merge) bool {
	now := g.applied.Current()
	switch s.Step {
	case state.MergeFreeze:
		return now.Lineage.Frozen() && now.Lineage.Merge.Same(s)
	case state.MergeThaw:
		return now.Record.ArcEpoch > s.Right.ArcEpoch
	}
	return now.Record.ArcEpoch > s.Left.ArcEpoch
}

// admitStep refuses a step that would have no effect, or must not have one.
func (g *Group) admitStep(ctx context.Context, t *role.Leadership, s *state.Merge) error {
	now := g.applied.Current()
	left, right, err := g.env.MergeReplicas(s)
	switch {
	case s.Step == state.MergeAbort:
		return nil // it does no harm
	case err != nil && s.Step == state.MergeThaw: // another node may know what was decided
		return errors.Join(err, g.TransferLeadership(ctx, ""))
	case err != nil:
		return err
	case s.Step == state.MergeThaw:
		// The proof is here: the left shard's replica on this node has passed the entry that
		// decided, and had it been MergeCommit, it would have taken this one in.
		if l := left.applied.Current(); l.Record.ArcEpoch <= s.Left.ArcEpoch || l.Lineage.Merge.Step == state.MergeCommit && l.Lineage.Merge.Same(s) {
			return kverr.New(kverr.Unavailable, "shard %d: the shard stays frozen until the replica of shard %d on this node has aborted the merge", g.shard, s.Left.Shard)
		}
	case s.Step == state.MergeFreeze:
		if now.Lineage.Frozen() || now.Record.ArcEpoch != s.Right.ArcEpoch || now.Record.MemberEpoch != s.Right.MemberEpoch || !g.role.MembersApplied(now.Record) || !s.Fits() {
			return kverr.New(kverr.Conflict, "shard %d cannot be merged into shard %d: its slot range or membership has changed or is changing", g.shard, s.Left.Shard)
		}
	default:
		if err := g.timesMeet(t, right); err != nil {
			return err
		}
		if fits, err := g.applied.MayMergeWith(now.Requests, s.Right.Arc.From); err != nil || !fits {
			return errors.Join(err, kverr.New(kverr.Conflict, "shard %d: cannot merge with shard %d: the combined request deduplication table would be too large; try again in a few minutes", g.shard, s.Right.Shard))
		}
		return g.role.PollUntil(ctx, t, func() bool { // no deadline of its own may come early
			stamp, _ := t.ShardNow(g.env.Clock)
			return stamp >= right.applied.Current().ShardTime
		})
	}
	return nil
}

// MayMerge refuses, before anything is done, a merge that could not be ended. This replica leads the
// left shard.
func (g *Group) MayMerge(ctx context.Context, m state.Merge) error {
	t := g.role.Leadership()
	if t == nil || !t.Ready() {
		return g.role.Unavailable()
	}
	_, right, err := g.env.MergeReplicas(&m)
	if err != nil {
		return err
	}
	// What this node knows of the right one's time may be old for a moment.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if e := g.role.PollUntil(ctx, t, func() bool { err = g.timesMeet(t, right); return err == nil }); err == nil {
		err = e
	}
	return err
}

// timesMeet refuses a neighbour whose time is another than this shard's. Before that is frozen its
// replica here may know of an old time only: nothing was written for long, or it came by snapshot.
func (g *Group) timesMeet(t *role.Leadership, right *Group) error {
	clk := g.env.Clock
	stamp, _ := t.ShardNow(clk)
	apart := int64(stamp - right.applied.TimeFloor().At(clk.Mono()))
	if limit := maxTimesApart.Microseconds(); apart > limit && right.applied.Frozen() != nil || apart < -limit {
		return kverr.New(kverr.Conflict, "cannot merge shard %d and shard %d: their shard times differ by %s after an earlier clock error, "+
			"so keys would expire early", g.shard, right.shard, (time.Duration(apart) * time.Microsecond).Round(time.Millisecond))
	}
	return nil
}

// MergeReplicas returns this node's replicas of two shards that are to be merged, if they are those
// that the merge was planned with.
func (env *Env) MergeReplicas(m *state.Merge) (left, right *Group, err error) {
	of := func(rec *shardmap.Record) *Group {
		g, runs := env.Host.Group(rec.Shard)
		if member, named := rec.On(env.Self); runs && named && member.ID == g.replica && !g.Blank() {
			return g
		}
		err = kverr.New(kverr.Unavailable, "shard %d: the replica on node %s is not running", rec.Shard, env.Self.Short())
		return nil
	}
	left, right = of(&m.Left), of(&m.Right)
	return left, right, err
}

// unite follows a merge that was just applied, in the left shard: what the replica remembers of
// both is one, and the right one's replica ends. Another goroutine does that: whoever creates or
// stops replicas may be waiting for this one.
func (g *Group) unite() {
	m := g.machine.Lineage().Merge
	g.cleanup.Replaced()
	g.writes.RaiseScanTime(g.applied.Current().ShardTime) // a hold may have stopped only that of the left shard
	why := &kverr.Error{Kind: kverr.WrongShard, Shard: uint64(m.Right.Shard),
		Message: fmt.Sprintf("shard %d has merged with shard %d", g.shard, m.Right.Shard)}
	var others *changes.Buffer
	if right, runs := g.env.Host.Group(m.Right.Shard); runs {
		// It ends later, and its watches must not end with it: they have something to read yet.
		ended := changes.New(g.env.WatchShare, right.applied.Current().Version)
		ended.Slots = m.Right.Arc
		others = right.changes.Swap(ended)
	}
	both := changes.Unite(g.changes.Load(), others, g.machine.LastVersion(), why)
	both.Slots = g.Record().Arc
	g.changes.Store(both)
	g.env.Host.Go(func() { g.env.Host.RetireMerged(g, m) })
}

// freezeNeighbour prepares the right replica if an entry is about to commit a merge.
func (g *Group) freezeNeighbour(term uint64, data []byte) error {
	m, err := state.DecodeMerge(data)
	if err != nil || !g.machine.Takes(&m, term) {
		return nil // ApplyMerge tells
	}
	return g.env.Host.FreezeNeighbour(g, m)
}

// UntilFrozen is what the replica's log has for its state, up to the freeze of a merge.
func (g *Group) UntilFrozen(m *state.Merge) (entries []*raft.Log, found bool, err error) {
	last, err := g.log.LastIndex()
	for index := g.applied.Current().Index + 1; err == nil && index <= last; index++ {
		entry := new(raft.Log)
		if err = g.log.GetLog(index, entry); err != nil {
			break
		}
		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration { // the rest is raft's own
			entries = append(entries, entry)
		}
		if entry.Type != raft.LogCommand || !state.IsMerge(entry.Data) {
			continue
		}
		if step, err := state.DecodeMerge(entry.Data); err == nil && step.Step == state.MergeFreeze && step.Term == entry.Term && step.Same(m) {
			return entries, true, nil
		}
	}
	return nil, false, err
}
