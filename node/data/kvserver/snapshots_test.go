package kvserver

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
)

// keptView has no keys, and is its own snapshot.
type keptView struct {
	overloaded atomic.Bool
	onUse      func()
}

func (v *keptView) Info() *replica.NodeViewInfo { return &replica.NodeViewInfo{Snapshot: v} }
func (v *keptView) Close()                      {}

func (v *keptView) Use(fn func(scan.NodeCursors) error) error {
	v.onUse()
	return fn(scan.NodeCursors{})
}

func (v *keptView) View(*replica.NodeReadSpec) (replica.NodeView, error) {
	if v.overloaded.Load() {
		return nil, kverr.New(kverr.Overloaded, "not now")
	}
	return v, nil
}

func (v *keptView) install(o *Options) {
	o.NodeView = func(context.Context, *replica.NodeReadSpec) (NodeView, error) { return v, nil }
}

func keepRequest(snapshot uint64) *kvv1.NodeScanRequest {
	return &kvv1.NodeScanRequest{Slots: everySlot, ForCheck: true, Keep: kvv1.Keep_KEEP_ALL_KEYS, Snapshot: snapshot}
}

func TestRG6_ATemporaryFailureDoesNotEndASnapshot(t *testing.T) {
	view := &keptView{onUse: func() {}}
	inBubble(t, view.install, func(e *env) {
		first, err := e.scanNode(keepRequest(0)).Recv()
		if err != nil {
			e.t.Fatal(err)
		}
		view.overloaded.Store(true)
		_, scanErr := e.scanNode(keepRequest(first.Snapshot)).Recv()
		_, getErr := kvv1.NewSnapshotsClient(e.raw).Read(e.t.Context(), &kvv1.SnapshotReadRequest{Snapshot: first.Snapshot, Keys: []*kvv1.SnapshotKey{{Key: []byte("k")}}})
		for _, err := range []error{scanErr, getErr} {
			if kverr.KindOf(wire.ErrorFromStatus(err, wire.Unsent)) != kverr.Overloaded {
				e.t.Errorf("got %v", err)
			}
		}
		view.overloaded.Store(false)
		if page, err := e.scanNode(keepRequest(first.Snapshot)).Recv(); err != nil || page.Snapshot != first.Snapshot {
			e.t.Errorf("afterward, got %v, %v", page, err)
		}
	})
}

func TestRG6_ACanceledOpeningLeavesNoSnapshot(t *testing.T) {
	for cancelAt := 1; cancelAt <= 2; cancelAt++ { // the first use prepares the scan, and the second reads its page
		view := new(keptView)
		inBubble(t, view.install, func(e *env) {
			ctx, cancel := context.WithCancel(e.t.Context())
			defer cancel()
			uses := 0
			view.onUse = func() {
				if uses++; uses == cancelAt {
					cancel()
					time.Sleep(time.Second)
				}
			}
			rpc, err := kvv1.NewRangesClient(e.raw).Scan(ctx)
			if err != nil {
				e.t.Fatal(err)
			}
			_ = rpc.Send(keepRequest(0)) // Recv reports any failure
			_, err = rpc.Recv()
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if kept := e.server.KeptSnapshots().Kept; err == nil || kept != 0 {
				e.t.Errorf("canceled in use %d, the scan has left %d snapshots: %v", cancelAt, kept, err)
			}
		})
	}
}
