package groups

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
)

func TestAStopEndsViewsWatchesAndQueuedWrites(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		view, err := r.View(t.Context(), replica.ReadSpec{})
		grouptest.Must(t, err)
		defer view.Close()
		watch, err := r.Tail()
		grouptest.Must(t, err)
		queued := make(chan error, 1)
		r.Propose(&replica.Write{
			Ops: []state.Op{{Kind: state.OpDelete, Key: []byte("a")}}, Lazy: true, Deadline: time.Now().Add(time.Minute),
			Done: func(_ []state.Result, _ uint64, err error) { queued <- err },
		})

		r.Stop()
		if err := view.Use(func(scan.Cursor) error { return nil }); kverr.KindOf(err) != kverr.Closed {
			t.Errorf("the view got %v, want Closed", err)
		}
		if _, err := watch.Take(1); kverr.KindOf(err) != kverr.Closed {
			t.Errorf("the watch got %v, want Closed", err)
		}
		if err := <-queued; kverr.KindOf(err) != kverr.NotLeader {
			t.Errorf("the write got %v, want NotLeader, which means not applied", err)
		}
	})
}
