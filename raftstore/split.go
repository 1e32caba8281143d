package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/changes"
	"github.com/ringfort/ringfort/raftstore/logstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Split divides the shard through its log, if this replica leads: child gets the slots from
// its arc's first one on. rec is the record that the split was planned on (F2); a repeated
// split that is there already is no error. When ctx ends first the outcome is unknown:
// Lineage tells, sooner or later.
//
// The child's first replicas are where the shard's are, and none of them is a learner.
// Nobody may split the shard again before the child has committed an entry (see
// transport.SnapshotSource.Split): who splits waits for the child's leader.
//
// All nodes of the shard must run a build that knows splits: 29ead54 stops at the entry.
func (g *Group) Split(ctx context.Context, rec, child shardmap.Record) error {
	t := g.leadership.Load()
	if t == nil || !t.ready.Load() {
		return g.unavailable()
	}
	if !g.changing.CompareAndSwap(false, true) {
		return kverr.New(kverr.Conflict, "shard %d: a split, merge or membership change is in progress", g.shard)
	}
	defer g.changing.Store(false)
	if err := g.frozen(); err != nil {
		return err
	}
	now := g.applied.Load()
	if now.lineage.Child.Shard == child.Shard {
		return nil
	}
	split := state.Split{Term: t.term, ArcEpoch: rec.ArcEpoch, MemberEpoch: rec.MemberEpoch, Child: child,
		Configuration: raft.EncodeConfiguration(configurationOf(child))}
	learns := slices.ContainsFunc(now.record.Replicas, func(r shardmap.Replica) bool { return r.Role != shardmap.Voter })
	if !split.Fits(&now.record) || learns || !g.membersApplied(now.record) {
		return kverr.New(kverr.Conflict, "shard %d: cannot split at slot %d: its slot range or membership has changed or is changing", g.shard, child.Arc.From)
	}
	resume, err := g.releaseLeases(ctx, t)
	if err != nil {
		return err
	}
	defer resume()
	g.changeAsked.Store(true) // before the look at transferring: handOverNow does the reverse
	defer g.changeAsked.Store(false)
	if g.transferring.Load() { // raft would refuse the entry, in silence
		return kverr.New(kverr.Conflict, "shard %d: a leadership transfer is in progress", g.shard)
	}
	entry := split.AppendTo(nil)
	g.raft.Apply(entry, 0) // its future may never resolve
	resume()
	if err := g.pollUntil(ctx, t, func() bool { return g.Lineage().Child.Shard == child.Shard }); err != nil {
		return kverr.New(kverr.OutcomeUnknown, "shard %d: split: %w", g.shard, err)
	}
	// The followers learn with the next entry that this one is committed, and the new shard has
	// no leader before. Once more it does nothing.
	g.raft.Apply(entry, 0)
	return nil
}

// Lineage is what splits and merges have left in the shard's record, as last applied here.
func (g *Group) Lineage() state.Lineage { return g.applied.Load().lineage }

// smallShard is what is cut in the middle of its slots: there is no telling from the tables
// where so little lies.
const smallShard = 4 << 20

// Size is what the shard's data takes in tables here, less what is in memory yet, and where
// to cut it: the slot from which on about half of it is, and what is before that.
func (g *Group) Size() (bytes uint64, middle shardmap.Slot, before uint64, err error) {
	arc := g.Record().Arc
	upTo := func(slot shardmap.Slot) (n uint64) {
		from, to := state.Span(shardmap.Arc{From: arc.From, To: slot})
		if err == nil {
			n, err = g.store.state.EstimateDiskUsage(from, to)
		}
		return n
	}
	bytes, middle = upTo(arc.To), arc.From+shardmap.Slot(arc.Len()/2)
	if bytes > smallShard && arc.Len() > 2 {
		middle = arc.From + 1 + shardmap.Slot(sort.Search(arc.Len()-2, func(i int) bool {
			return 2*upTo(arc.From+1+shardmap.Slot(i)) >= bytes
		}))
	}
	before = upTo(middle)
	if err != nil {
		err = fmt.Errorf("shard %d: size: %w", g.shard, err)
	}
	return bytes, middle, before, err
}

// Unowned is an error that names what the state database holds beside the replicas that run,
// nil if there is nothing.
func (s *Store) Unowned() error {
	stored, err := s.storedRecords()
	if err = errors.Join(err, stored.damage); err != nil {
		return err
	}
	for _, rec := range stored.records {
		if _, runs := s.Group(rec.Shard); !runs {
			return kverr.New(kverr.Conflict, "shard %d: this node has its data for %s, but no replica is running", rec.Shard, rec.Arc)
		}
	}
	return nil
}

// divide follows a split that was just applied: what the replica remembers of the slots
// that were given away goes to the new shard. That is started by another goroutine: whoever
// creates or stops replicas may be waiting for this one.
func (g *Group) divide() {
	made := g.machine.Lineage()
	child := made.Child
	kept, given := g.changes.Load().Divide(
		func(key []byte) bool { return child.Arc.Contains(state.SlotFor(child.Shard, key)) },
		&kverr.Error{Kind: kverr.WrongShard, Shard: uint64(g.shard),
			Message: fmt.Sprintf("shard %d was split: slots from %d onward now belong to shard %d", g.shard, child.Arc.From, child.Shard)})
	if given != nil {
		kept.Slots, given.Slots = g.Record().Arc, child.Arc
		g.changes.Store(kept)
	}
	g.store.restarts.Go(func() { g.store.startChild(g, made, given) })
}

// startChild starts the replica of a shard that a split has made. Whatever keeps it from
// that ends the process, and the next start goes on. Nobody serves the shard's keys before that,
// so nothing is flushed: see splitOff.
func (s *Store) startChild(parent *Group, made state.Lineage, known *changes.Buffer) {
	release, err := s.lifecycleTurn(context.Background())
	if err != nil { // the store is stopping
		return
	}
	defer release()
	child, begins := made.Child, position{made.SplitIndex, made.SplitTerm}
	member, ok := child.On(s.opts.Self)
	if m, held := s.quarantined.get(child.Shard); ok && held && m.Replica == member.ID {
		return // its log was not sound, and it is replaced
	}
	if !ok || s.log.IsRetired(logstore.Member{Group: uint64(child.Shard), Replica: uint64(member.ID)}) {
		// Its shard has removed it before it was there, and there may be another one by now.
		stored, found, err := state.ReadRecord(statedb.Read(s.state), child.Arc.From)
		if left, _ := stored.On(s.opts.Self); err == nil && found && stored.Shard == child.Shard && left.ID == member.ID {
			err = s.finishRemoval(context.Background(), child)
		}
		if err != nil && !s.isStopping() {
			s.opts.Logger.Error("could not delete the data of a removed replica; it remains until the next start", "shard", child.Shard, "err", err)
		}
		return
	}
	s.splitOffs[child.Shard] = splitOff{of: parent.shard, index: begins.Index, from: child.Arc.From}
	err = s.log.CreateLogs([]logstore.InitialLog{begins.log(child.Shard, member.ID)})
	s.opts.Failpoints.Hit(failpoint.CreateLogged)
	if err == nil && s.hasLeft(parent) { // while this waited for its turn, so no log can bring the child back
		err = s.keepSplitOffs(context.Background(), parent.shard)
	}
	var g *Group
	if err == nil {
		g, err = s.openWith(child, member.ID, known, parent.reachedTime())
	}
	if err != nil {
		if !s.isStopping() {
			s.fatal(fmt.Errorf("raftstore: start shard %d after a split: %w", child.Shard, err))
		}
		return
	}
	g.inheritCatchUp(parent)
	if err := s.register(g); err != nil {
		s.logCloseError(g.stop())
		return
	}
	s.opts.Logger.Info("a split created a shard", "shard", child.Shard, "arc", child.Arc, "of", parent.shard)
	s.reportStarted(g)
	if parent.Leads() {
		g.workers.Go(func() { g.campaignOnceCreated(begins.Term) })
	}
}
