package group

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Receiver returns the receiver of a snapshot that is being staged for this replica.
func (g *Group) Receiver(in *snapshot.Incoming) transport.SnapshotReceiver {
	return snapshotReceiver{in, g}
}

// snapshotReceiver is a staging for a replica that runs.
type snapshotReceiver struct {
	*snapshot.Incoming
	group *Group
}

// Prepare implements transport.SnapshotReceiver: what Restore would do otherwise, while
// raft waits, for its votes and heartbeats too.
func (r snapshotReceiver) Prepare(ctx context.Context) error {
	if err := r.Verify(ctx); err != nil {
		return err
	}
	if err := r.group.applied.Flush(ctx); err != nil {
		return err
	}
	return r.group.applied.WithdrawIndex(ctx)
}

// Check implements transport.SnapshotReceiver: it asks once more before raft hears of it.
func (r snapshotReceiver) Check() error {
	o := r.Offer()
	return r.group.AdmitsSnapshot(o.Replica, o.Index, o.Term)
}

// Restore implements raft.FSM: it replaces the replica's state by a snapshot that
// lies complete in the staging directory. What raft hands over is only its
// descriptor. Raft calls it on the apply loop while its main loop waits, so
// nothing is applied and nothing is appended meanwhile.
//
// An error says that the replica is as it was; raft then tells the leader, which
// tries again. What cannot be undone does not return.
func (f *fsm) Restore(r io.ReadCloser) error {
	g := (*Group)(f)
	d, err := snapshot.ReadDescriptor(r)
	if err = errors.Join(err, r.Close()); err != nil {
		return fmt.Errorf("shard %d: %w", g.shard, err)
	}
	err = g.ingest(d)
	g.engine.HaltIfDead()
	return err
}

// ingest is rule L2's order: marker in the log database → flush → ingest and
// excise, atomic → the log is cut up to the snapshot and the marker cleared, in
// one batch. A crash between two of them is settled at the next boot by comparing
// the marker with the applied index.
func (g *Group) ingest(d snapshot.Descriptor) error {
	if err := g.AdmitsSnapshot(d.Replica, d.Index, d.Term); err != nil { // L4, again: time has passed since the offer
		return err
	}
	paths, err := g.engine.Staging().Take(d)
	if err != nil {
		return fmt.Errorf("shard %d: %w", g.shard, err)
	}
	// Taken and not given back, it would keep every later snapshot of the shard out. If a step
	// before the ingest fails, the next attempt can still use the files.
	defer g.engine.Staging().Return(d)
	group := uint64(g.shard)
	if err := g.engine.Log().MarkIngest(group, d.Index, d.Term); err != nil {
		return fmt.Errorf("shard %d: mark the ingest: %w", g.shard, err)
	}
	g.env.Failpoints.Hit(failpoint.IngestMarked)
	// Prepare has flushed; since then entries may have been applied that raft had before.
	if err := g.applied.Flush(context.Background()); err != nil {
		return errors.Join(err, g.engine.Log().DropIngest(group))
	}
	g.env.Failpoints.Hit(failpoint.IngestFlushed)
	arc := g.Record().Arc
	if d.Arc.To > arc.To { // it is from after a merge
		giveBack, err := g.env.Host.KeepFree(g, d.Arc)
		if err != nil {
			return errors.Join(err, g.engine.Log().DropIngest(group))
		}
		defer giveBack()
		arc = d.Arc
	}
	if err := g.applied.Replace(arc, paths); err != nil {
		g.unstage(d) // the files may be the cause
		return errors.Join(fmt.Errorf("shard %d: ingest: %w", g.shard, err), g.engine.Log().DropIngest(group))
	}
	g.env.Failpoints.Hit(failpoint.IngestDone)
	// From here on the replica is the snapshot's, whatever its log says.
	if err := g.engine.Log().FinishIngest(group); err != nil {
		g.engine.Fatal(fmt.Errorf("raftstore: shard %d: finish the ingest at %d: %w", g.shard, d.Index, err))
		return err
	}
	g.env.Failpoints.Hit(failpoint.IngestLogged)
	if err := g.reload(d); err != nil {
		g.engine.Fatal(fmt.Errorf("raftstore: shard %d: after an ingest: %w", g.shard, err))
		return err
	}
	g.unstage(d)
	g.env.Failpoints.Hit(failpoint.IngestCleaned)
	g.env.Logger.Info("installed a snapshot", "shard", g.shard, "index", d.Index, "bytes", d.Bytes)
	return nil
}

// unstage removes what was staged. What it cannot remove the next start does.
func (g *Group) unstage(d snapshot.Descriptor) {
	if err := g.engine.Staging().Done(d); err != nil {
		g.env.Logger.Warn("could not remove a staged snapshot", "shard", g.shard, "err", err)
	}
}

// reload makes the ingested state the one that applies go on from.
func (g *Group) reload(d snapshot.Descriptor) error {
	machine, found, err := state.Load(statedb.Read(g.engine.State()), d.Arc.From)
	if err != nil || !found {
		return fmt.Errorf("load state (found %t): %w", found, err)
	}
	if index, term := machine.Applied(); index != d.Index || term != d.Term {
		return kverr.New(kverr.Internal, "the snapshot of index %d, term %d holds state of index %d, term %d",
			d.Index, d.Term, index, term)
	}
	g.machineTurn <- struct{}{}
	g.machine = machine
	<-g.machineTurn
	if arc := machine.Record().Arc; g.changes.Load().Slots == arc {
		g.changes.Load().Reset(machine.LastVersion())
	} else { // a watch of the old ones would take them for all that there are
		fresh := changes.New(g.env.WatchShare, machine.LastVersion())
		fresh.Slots = arc
		g.changes.Swap(fresh).End(kverr.New(kverr.WrongShard, "the slot range of shard %d has changed to %s", g.shard, arc))
	}
	g.applied.Rows().Reset(g.appliedIndex())
	g.Locks().Replace(machine, g.publish)
	g.loadEphemeral()
	g.census.Replaced()
	g.cleanup.Replaced()
	// L6: entries of ours may be among what the snapshot jumped over.
	g.writes.Proposals().Abandon()
	g.reads.Advance()
	if g.env.OnApplied != nil && g.shard == shardmap.SystemShard {
		g.env.OnApplied(g.shard)
	}
	return nil
}

// AdmitsSnapshot is rule L4: a snapshot that does not bring the replica forward never
// reaches raft, which would go back to it.
// So does one whose last entry is in the log: raft would forget a change of members above it.
func (g *Group) AdmitsSnapshot(replica shardmap.ReplicaID, index, term uint64) error {
	if replica != g.replica || g.applied.IsClosing() {
		return kverr.New(kverr.Conflict, "shard %d: the snapshot is for replica %d, but this node has replica %d", g.shard, replica, g.replica)
	}
	has := g.applied.Current().Index
	if index > has {
		var entry raft.Log
		err := g.log.GetLog(index, &entry)
		if logstore.IsDamagedEntry(err) { // it may be the snapshot's
			return err
		}
		if err != nil || entry.Term != term {
			return nil
		}
		has = index
	}
	return &transport.UpToDateError{Group: uint64(g.shard), Index: index, Has: has, Term: g.role.Raft().CurrentTerm()}
}

// ConflictsAt reports whether the log has another entry at an index than the one that is
// known to be committed there. Then whatever it has from there on was never committed.
func (g *Group) ConflictsAt(index, term uint64) bool {
	var entry raft.Log
	return g.log.GetLog(index, &entry) == nil && entry.Term != term
}
