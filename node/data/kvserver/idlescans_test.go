package kvserver

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
)

// idleStream returns a stream that has completed one scan.
func (e *env) idleStream() kvv1.Ranges_ScanClient {
	rpc := e.scanNode(&kvv1.NodeScanRequest{Slots: everySlot, Limit: 2, KeepOpen: true})
	if page, err := rpc.Recv(); err != nil || !page.Done || !page.KeptOpen {
		e.t.Fatalf("the first scan: %v, %v", page, err)
	}
	synctest.Wait()
	return rpc
}

func scanAgain(rpc kvv1.Ranges_ScanClient) (*kvv1.NodeScanPage, error) {
	_ = rpc.Send(&kvv1.NodeScanRequest{Slots: everySlot, KeepOpen: true}) // Recv reports a failure
	page, err := rpc.Recv()
	return page, wire.ErrorFromStatus(err, wire.Unsent)
}

func TestP9_AnIdleScanStreamHoldsNothingAndExpires(t *testing.T) {
	withRanges(t, func(e *env, _ *atomic.Bool) {
		rpc := e.idleStream()
		if held := e.server.InFlight(); held.Scans != 0 || held.MemoryInUse != 0 || e.upper.views.Load() != 0 {
			e.t.Errorf("an idle stream holds %+v and %d views", held, e.upper.views.Load())
		}
		if page, err := scanAgain(rpc); err != nil || len(page.Items) != 10 || page.Served == nil {
			e.t.Fatalf("the second scan: %v, %v", page, err)
		}
		_, end := rpc.Recv()
		synctest.Wait()
		if s := e.server.Counters(); end != io.EOF || s.Scans != 2 || s.ScanItems != 12 || s.ScansFailed != 0 || s.ServerStreamsStalled != 0 {
			e.t.Errorf("the stream ended with %v and %+v", end, s)
		}
	})
}

func TestEveryScanOfAStreamIsAdmittedLikeACall(t *testing.T) {
	for want, change := range map[kverr.Kind]func(*env, *atomic.Bool){
		kverr.Denied:      func(_ *env, denied *atomic.Bool) { denied.Store(true) },
		kverr.Unavailable: func(e *env, _ *atomic.Bool) { e.server.GoingAway() },
		kverr.Overloaded:  func(e *env, _ *atomic.Bool) { e.server.limits.MaxScans = 0 },
	} {
		withRanges(t, func(e *env, denied *atomic.Bool) {
			rpc := e.idleStream()
			change(e, denied)
			if page, err := scanAgain(rpc); kverr.KindOf(err) != want {
				e.t.Errorf("got %v and %v, want %v", page, err, want)
			}
		})
	}
}

func TestP9_IdleScanStreamsAreBoundedAndDoNotDelayAStop(t *testing.T) {
	withRanges(t, func(e *env, _ *atomic.Bool) {
		e.server.limits.MaxStreams = 1
		idle := e.idleStream()
		if page, err := e.scanNode(&kvv1.NodeScanRequest{Slots: everySlot, KeepOpen: true}).Recv(); err != nil || page.KeptOpen {
			e.t.Errorf("beyond the limit: %v, %v", page, err)
		}
		if err := e.server.Close(e.t.Context()); err != nil {
			e.t.Error(err)
		}
		if _, end := idle.Recv(); end == io.EOF {
			e.t.Error("the server waited until the idle stream expired")
		}
	})
}
