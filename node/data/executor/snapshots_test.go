package executor

import (
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
)

func TestSnapshotCallsAreBoundedAndLeaveRoomForScans(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		defer w.executor.Close()
		for range maxSnapshotCalls {
			if _, _, err := w.executor.enterSnapshotCall(w.ctx); err != nil {
				t.Fatal(err)
			}
		}
		if _, _, err := w.executor.enterSnapshotCall(w.ctx); kverr.KindOf(err) != kverr.Overloaded {
			t.Errorf("a call beyond the limit got %v", err)
		}
		if _, _, err := w.executor.enterScan(w.ctx); err != nil {
			t.Errorf("a scan got %v", err)
		}
	})
}
