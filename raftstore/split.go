package raftstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
)

// Unowned is an error that names what the state database holds beside the replicas that run,
// nil if there is nothing.
func (s *Store) Unowned() error {
	stored, err := s.engine.ReadDescriptors()
	if err = errors.Join(err, stored.Damage); err != nil {
		return err
	}
	for _, rec := range stored.Records {
		if _, runs := s.Group(rec.Shard); !runs {
			return kverr.New(kverr.Conflict, "shard %d: this node has its data for %s, but no replica is running", rec.Shard, rec.Arc)
		}
	}
	return nil
}

// StartChild starts the replica of a shard that a split has made. Whatever keeps it from
// that ends the process, and the next start goes on. Nobody serves the shard's keys before that,
// so nothing is flushed: see splitOff.
func (s host) StartChild(parent *group.Group, made state.Lineage, known *changes.Buffer) {
	release, err := s.lifecycleTurn(context.Background())
	if err != nil { // the store is stopping
		return
	}
	defer release()
	child, begins := made.Child, storage.Position{Index: made.SplitIndex, Term: made.SplitTerm}
	member, ok := child.On(s.opts.Self)
	if m, held := s.quarantined.get(child.Shard); ok && held && m.Replica == member.ID {
		return // its log was not sound, and it is replaced
	}
	if !ok || s.engine.Log().IsRetired(logstore.Member{Group: uint64(child.Shard), Replica: uint64(member.ID)}) {
		// Its shard has removed it before it was there, and there may be another one by now.
		stored, found, err := state.ReadRecord(statedb.Read(s.engine.State()), child.Arc.From)
		if left, _ := stored.On(s.opts.Self); err == nil && found && stored.Shard == child.Shard && left.ID == member.ID {
			err = s.finishRemoval(context.Background(), child)
		}
		if err != nil && !s.engine.IsStopping() {
			s.opts.Logger.Error("could not delete the data of a removed replica; it remains until the next start", "shard", child.Shard, "err", err)
		}
		return
	}
	s.splitOffs[child.Shard] = splitOff{of: parent.Shard(), index: begins.Index, from: child.Arc.From}
	err = s.engine.Log().CreateLogs([]logstore.InitialLog{begins.InitialLog(child.Shard, member.ID)})
	s.opts.Hooks.Failpoints.Hit(failpoint.CreateLogged)
	if err == nil && s.hasLeft(parent) { // while this waited for its turn, so no log can bring the child back
		err = s.keepSplitOffs(context.Background(), parent.Shard())
	}
	var g *group.Group
	if err == nil {
		g, err = s.openWith(child, member.ID, known, parent.Role().ReachedTime())
	}
	if err != nil {
		if !s.engine.IsStopping() {
			s.engine.Fatal(fmt.Errorf("raftstore: start shard %d after a split: %w", child.Shard, err))
		}
		return
	}
	g.InheritCatchUp(parent)
	if err := s.register(g); err != nil {
		s.engine.LogCloseError(g.Stop())
		return
	}
	s.opts.Logger.Info("a split created a shard", "shard", child.Shard, "arc", child.Arc, "of", parent.Shard())
	s.reportStarted(g)
	if parent.Leads() {
		g.Campaign(begins.Term)
	}
}
