package group

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// maxApplyBytes is where one state batch ends: larger ones would not fit a
// memtable comfortably.
const maxApplyBytes = 4 << 20

// fsm is the group as Raft's state machine. Raft calls it from one goroutine,
// the apply loop.
type fsm Group

var _ raft.BatchingFSM = (*fsm)(nil)

// completion is the outcome of one applied entry, told to its waiter after the
// batch is committed.
type completion struct {
	id      state.ProposalID
	results []state.Result
}

// Apply implements raft.FSM; Raft uses ApplyBatch.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies committed entries and completes those who wait for them.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	f.applying.Store(true)
	defer f.applying.Store(false)
	rest := logs
	if f.shard != shardmap.SystemShard { // whose replicas are always being read by their nodes
		rest = f.batches.Collect(logs)
	}
	began := time.Now() // after a follower's pause
	if len(rest) > 0 {
		last := rest[len(rest)-1]
		f.writes.Proposals().NoteCommitted(last.Index)
		f.role.Transport().NoteCommitted(last.Index, last.Term)
	}
	for len(rest) > 0 {
		f.health.BeginStep()
		if f.env.BeforeApply != nil {
			f.env.BeforeApply(f.shard)
		}
		n, err := (*Group)(f).applySome(rest)
		f.health.EndStep()
		if errors.Is(err, state.ErrNotFrozen) || errors.Is(err, state.ErrNeighbour) && storage.Damaged(err) {
			// The others go on. This replica is replaced by one that gets their state.
			f.env.Host.Go(func() { f.env.Host.Quarantine((*Group)(f), err) })
			<-f.closing
			runtime.Goexit()
		}
		if err != nil {
			// The entry is committed: every replica meets it. Going on without it
			// would diverge, so the process stops with the log as it is.
			f.engine.Fatal(fmt.Errorf("raftstore: shard %d: apply at index %d: %w", f.shard, rest[0].Index, err))
		}
		f.engine.HaltIfDead()
		rest = rest[n:]
	}
	f.applyTime.Add(int64(time.Since(began)))
	return make([]any, len(logs))
}

// Replay applies entries that are known to be committed. The replica's Raft must not be running.
func (g *Group) Replay(entries []*raft.Log) error {
	for len(entries) > 0 {
		n, err := g.applySome(entries)
		if err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

// batchEffects is what the entries of one state batch did, for those who are told after its
// commit.
type batchEffects struct {
	done    []completion
	changed []changes.Entry
	span    history.Span // whose changes these are
	marks   []state.VerifyID
	locks   state.LockChanges
	owners  []state.RegistrationChange
	garbage []state.Garbage
	split   bool   // the last entry divided the shard
	merge   bool   // it was a step of a merge
	term    uint64 // of the last entry; 0 when nothing was new

	canceled []state.CanceledDeadline

	previousBytes int // in changed; the size of the batch does not show them

	discard     *state.Discard    // the last entry, if it is one
	leaseSwitch state.LeaseSwitch // the last one, if it took effect

	restoreSwitch bool
}

// ends reports whether the batch must end here: the state is wanted as it is now.
func (e *batchEffects) ends() bool {
	return len(e.marks) > 0 || e.split || e.merge || e.discard != nil || e.restoreSwitch
}

// applySome applies a run of entries as one state batch and says how many.
func (g *Group) applySome(logs []*raft.Log) (n int, err error) {
	g.machineTurn <- struct{}{}
	defer func() { <-g.machineTurn }()
	batch := g.engine.Index().NewBatch()
	defer func() { err = errors.Join(err, batch.Close()) }()

	e := batchEffects{span: history.Span{Slots: g.machine.Record().Arc, After: g.machine.LastVersion()}}
	entryBytes := 0
	for _, l := range logs {
		if e.ends() || n > 0 && batch.Len()+e.previousBytes >= maxApplyBytes {
			break
		}
		n++
		if applied, _ := g.machine.Applied(); l.Index <= applied {
			continue // replayed after a restart: its effect is in the state already
		}
		e.term = l.Term
		entryBytes += len(l.Data)
		if err := g.applyLog(batch, l, &e); err != nil {
			return 0, err
		}
		if e.discard == nil { // HF3
			e.span.UpTo = g.machine.LastVersion()
		}
	}
	if e.term == 0 {
		return n, nil
	}
	if err := g.machine.Finish(batch); err != nil { // RS1: the applied index goes with its effect
		return 0, err
	}
	if err := g.recordHistory(&e); err != nil {
		return 0, err
	}
	g.engine.AddAppliedBytes(uint64(batch.Len()))
	if g.role.Leadership() != nil {
		g.admission.Applied(entryBytes, batch.Len())
	}
	g.env.Failpoints.Hit(failpoint.ApplyBefore)
	g.applied.BeginChange()
	if err := batch.Commit(); err != nil {
		return 0, err
	}
	g.engine.HaltIfDead() // a commit that met Pebble's Fatalf has not happened
	g.env.Failpoints.Hit(failpoint.ApplyAfter)
	g.tell(&e)
	g.admission.Flow.NoteApplied(uint64(entryBytes))
	return n, nil
}

// applyLog puts the effect of one log entry into the batch.
func (g *Group) applyLog(batch state.Batch, l *raft.Log, e *batchEffects) (err error) {
	switch {
	case l.Type == raft.LogConfiguration:
		return ApplyConfiguration(g.machine, batch, l)
	case l.Type != raft.LogCommand:
		return kverr.New(kverr.Internal, "entry of type %s reached the state machine", l.Type)
	case state.IsSplit(l.Data):
		e.split, err = g.machine.ApplySplit(batch, l.Index, l.Term, l.Data)
		return err
	case state.IsDiscard(l.Data):
		d, err := g.machine.ApplyDiscard(batch, l.Index, l.Term, l.Data)
		e.discard = &d
		return err
	case state.IsLeaseSwitch(l.Data):
		e.leaseSwitch, err = g.machine.ApplyLeaseSwitch(batch, l.Index, l.Term, l.Data)
		return err
	case state.IsSiteSwitch(l.Data):
		promoted, err := g.machine.ApplySiteSwitch(batch, l.Index, l.Term, l.Data)
		if promoted {
			e.discard = &state.Discard{ShardTime: g.discarded.Load()}
		}
		return err
	case state.IsRestoreSwitch(l.Data):
		e.restoreSwitch = true // readers must learn of it before they can see a restored key
		return g.machine.ApplyRestoreSwitch(batch, l.Index, l.Term, l.Data)
	case state.IsMerge(l.Data):
		if err := g.freezeNeighbour(l.Term, l.Data); err != nil {
			return err
		}
		e.merge, err = g.machine.ApplyMerge(batch, statedb.Read(g.engine.State()), l.Index, l.Term, l.Data)
		return err
	}
	if g.engine.State().Cold() {
		g.engine.State().Prefetch(state.KeysRead(g.shard, l.Data))
	}
	entry, results, err := g.machine.ApplyEntry(batch, l.Index, l.Term, l.Data)
	if err != nil {
		return err
	}
	if g.writes.Proposals().Has(entry.Proposal) { // others' answers may be large
		e.done = append(e.done, completion{entry.Proposal, results})
	}
	g.reportFaults(l.Index)
	g.cleanup.AwaitRanks(g.machine.AwaitedRanks()...)
	e.marks = g.machine.Verifications()
	e.locks.Append(g.machine.LockChanges())
	e.garbage = append(e.garbage, g.machine.Garbage()...)
	e.canceled = append(e.canceled, g.machine.CanceledDeadlines()...)
	e.owners = append(e.owners, g.machine.RegistrationChanges()...)
	if c := g.machine.Changes(); len(c) > 0 {
		e.changed = append(e.changed, changes.NewEntry(c, l.Data))
		for i := range c {
			e.previousBytes += c[i].PreviousBytes()
		}
	}
	return nil
}

// ApplyConfiguration applies a log entry that changes the members.
func ApplyConfiguration(m *state.Machine, w state.Writer, l *raft.Log) error {
	members, err := transport.ReplicasOf(raft.DecodeConfiguration(l.Data))
	if err != nil {
		return err
	}
	if err := m.ApplyConfiguration(w, l.Index, l.Term, l.Data, members); err != nil {
		return err
	}
	return m.RaiseMemberEpoch(w, recoveredEpoch(l))
}

// tell shows a committed batch's effects to all who wait for them.
func (g *Group) tell(e *batchEffects) {
	g.tellObserver(e)
	g.cleanup.Applied(e.changed, e.canceled, e.garbage)
	// Before anybody can know that it is applied: a watch that begins after what is
	// applied begins after what it has.
	if e.discard == nil {
		g.changes.Load().Append(e.changed, g.machine.LastVersion())
	} else { // V1: no earlier position can be trusted
		g.changes.Load().Reset(g.machine.LastVersion())
		g.discardTerm.Store(e.term)
		g.discarded.Store(e.discard.ShardTime)
	}
	if e.split || e.merge {
		g.applied.Rows().Reset(g.appliedIndex())
		g.Locks().Replace(g.machine, g.publish)
		g.loadEphemeral()
	} else {
		g.applied.Rows().Advance(g.appliedIndex(), e.changed, g.role.Leadership() != nil)
		g.Locks().Update(e.locks, g.publish)
		g.ephemeral.Update(e.owners)
	}
	switch {
	case e.split:
		g.divide()
	case e.merge && g.machine.Lineage().Merge.Step == state.MergeCommit:
		g.unite()
	}
	g.census.Applied(e.changed)
	if e.split || e.merge || e.discard != nil || e.restoreSwitch {
		g.census.Replaced()
	}
	v := g.applied.Current()
	g.env.Host.Verify(g, v.Index, e.marks)
	g.tellLease(e)
	for _, c := range e.done {
		g.writes.Proposals().Complete(c.id, c.results, v.Version)
	}
	g.writes.Proposals().RefuseBefore(e.term)
	g.reads.Advance()
	if g.env.OnApplied != nil && v.Record.Shard == shardmap.SystemShard {
		g.env.OnApplied(g.shard)
	}
}

// appliedIndex is for the apply loop; others go by what it publishes.
func (g *Group) appliedIndex() uint64 {
	index, _ := g.machine.Applied()
	return index
}

func (g *Group) publish() { g.applied.Publish(g.machine) }

// Snapshot implements raft.FSM. The store never asks Raft for a snapshot: see
// docs/design/replication.md.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	return nil, kverr.New(kverr.Internal, "shard %d: snapshots are not taken through raft", f.shard)
}

// tellLease passes a published batch on to the lease, before its writes are acknowledged.
func (g *Group) tellLease(e *batchEffects) {
	t := g.role.Leadership()
	if t == nil {
		return
	}
	if len(e.done) > 0 {
		t.LeaderLease.Writes.Applied(e.done[len(e.done)-1].id.Counter)
	}
	if e.leaseSwitch.Term == t.Term {
		t.LeaderLease.SwitchApplied(e.leaseSwitch.ID)
	}
}

// loadEphemeral fills the table from the machine, so only the machine's owner may call it.
func (g *Group) loadEphemeral() {
	g.ephemeral.Replace(g.machine.Record().Arc, g.machine.Registrations())
}

// faultShownFor is how long the status shows that a command has failed internally.
const faultShownFor = 10 * time.Minute

// reportFaults makes the failed commands of an entry known (CO5). If not all replicas report them, their
// data differs.
func (g *Group) reportFaults(index uint64) {
	for _, err := range g.machine.Faults() {
		g.lastFault.Store(time.Now().UnixNano())
		g.env.Lines.CommandFault(g.env.Logger, g.shard, index, err)
	}
}
