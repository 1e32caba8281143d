package kvserver

import (
	"bytes"
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
)

// upperOnly is the view of a node that has only the upper shard.
type upperOnly struct{ *fakeView }

func (v upperOnly) Find(key []byte) bool { return v.SeekGE(key) && bytes.Equal(v.Key(), key) }

func (v upperOnly) Use(fn func(scan.NodeCursors) error) error { return fn(scan.NodeCursors{Data: v}) }

func (v upperOnly) Info() *replica.NodeViewInfo {
	return &replica.NodeViewInfo{Parts: []scan.Part{{Slots: upper.Arc}}, Versions: []uint64{v.info.Version},
		Refused: []replica.Refusal{{Slots: lower.Arc}}, Served: replica.ByLeader}
}

// withRanges runs a test against a node with ten keys. Setting denied revokes the caller's permission.
func withRanges(t *testing.T, test func(e *env, denied *atomic.Bool)) {
	var group *fakeGroup
	var denied atomic.Bool
	inBubble(t, func(o *Options) {
		o.NodeView = func(ctx context.Context, spec *replica.NodeReadSpec) (NodeView, error) {
			v, err := group.View(ctx, spec.ReadSpec)
			return upperOnly{v.(*fakeView)}, err
		}
		o.AuthorizeRange = func(context.Context, Verb, []byte, []byte) error {
			if denied.Load() {
				return kverr.New(kverr.Denied, "not allowed")
			}
			return nil
		}
	}, func(e *env) {
		group = e.upper
		group.load(10, []byte("v"))
		test(e, &denied)
		synctest.Wait()
		if views := group.views.Load(); views != 0 {
			e.t.Errorf("%d views are still open", views)
		}
	})
}

func (e *env) scanNode(r *kvv1.NodeScanRequest) kvv1.Ranges_ScanClient {
	rpc, err := kvv1.NewRangesClient(e.raw).Scan(e.t.Context())
	if err == nil {
		err = rpc.Send(r)
	}
	if err != nil {
		e.t.Fatal(err)
	}
	return rpc
}

var everySlot = []*kvv1.Arc{{To: 16384}}

func TestANodeScanPausesAndChecksPermissionsAgain(t *testing.T) {
	for _, revoke := range []bool{false, true} {
		withRanges(t, func(e *env, denied *atomic.Bool) {
			rpc := e.scanNode(&kvv1.NodeScanRequest{Slots: everySlot, PauseAfter: 3})
			first, err := rpc.Recv()
			if err != nil || len(first.Items) != 3 || first.Done || len(first.Refused) != 1 || first.Refused[0].Record.GetShard() != 2 ||
				first.Served.From[0] != uint32(upper.Arc.From) {
				e.t.Fatalf("first page: %v, %v", first, err)
			}
			denied.Store(revoke)
			_ = rpc.CloseSend() // never fails
			rest, err := rpc.Recv()
			if revoke {
				if kverr.KindOf(wire.ErrorFromStatus(err, wire.Unsent)) != kverr.Denied {
					e.t.Errorf("after the revocation: %v, %v", rest, err)
				}
				return
			}
			if _, end := rpc.Recv(); err != nil || len(rest.Items) != 7 || !rest.Done || rest.Served != nil || end != io.EOF {
				e.t.Errorf("second page: %v, %v, then %v", rest, err, end)
			}
		})
	}
}

func TestInvalidNodeScans(t *testing.T) {
	withRanges(t, func(e *env, _ *atomic.Bool) {
		for _, r := range []*kvv1.NodeScanRequest{
			{},
			{Slots: []*kvv1.Arc{{To: 16385}}},
			{Slots: []*kvv1.Arc{{To: 10}, {From: 9, To: 20}}},
			{Slots: everySlot, From: []byte("b"), To: []byte("a")},
			{Slots: everySlot, Level: 7},
			{Slots: everySlot, PrefixLength: 1 << 31},
			{Slots: everySlot, MinVersions: []*kvv1.ArcVersion{{Version: 1}}},
		} {
			if _, err := e.scanNode(r).Recv(); kverr.KindOf(wire.ErrorFromStatus(err, wire.Unsent)) != kverr.Invalid {
				e.t.Errorf("%v: %v", r, err)
			}
		}
	})
}
