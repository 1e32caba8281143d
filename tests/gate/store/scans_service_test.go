package store

import (
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/views/scans"
	"github.com/ringfort/ringfort/shardmap"
)

func TestRG10_ANodeViewEndsWithItsReplicaOnlyIfThatIsDamaged(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		s := scans.New(r.Engine(), scans.Options{
			Self: r.Node(), Clock: r.Env.Clock, Polls: r.Env.Reads.Polls(), Views: r.Env.Views, Groups: r.Groups, Group: r.Find,
		})
		version := r.Put("a", "1")
		spec := &replica.NodeReadSpec{ReadSpec: replica.ReadSpec{Range: &replica.KeyRange{}}, Slots: []shardmap.Arc{r.Record().Arc}}
		view, err := s.NodeView(t.Context(), spec, func(*shardmap.Record) bool { return true })
		grouptest.Must(t, err)
		defer view.Close()
		if info := view.Info(); !slices.Equal(info.Versions, []uint64{version}) || info.Served != replica.ByLeader {
			t.Errorf("got %+v, want version %d from the leader", info, version)
		}
		r.Stop()
		grouptest.Must(t, view.Use(func(scan.NodeCursors) error { return nil }))
		r.Env.Views.EndDamaged(r.Applied())
		if err := view.Use(func(scan.NodeCursors) error { return nil }); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("after a quarantine the view got %v, want Unavailable", err)
		}
	})
}
