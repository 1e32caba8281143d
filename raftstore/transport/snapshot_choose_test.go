package transport

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

func TestAFailedSourceIsGivenUpWithinHalfAMinute(t *testing.T) {
	for staged, want := range map[uint64]time.Duration{0: 5 * time.Second, 1 << 30: 16 * time.Second, 64 << 30: 30 * time.Second} {
		if got := sourceTimeout(staged); got != want {
			t.Errorf("with %d bytes staged, the leader waits %v; want %v", staged, got, want)
		}
	}
}

// failedLogSource ends the goroutine that reads its log, as a failed log database does.
type failedLogSource struct{ *fakeSource }

func (failedLogSource) Adopt(raft.ServerID, *peerv1.SnapshotOffer) (func(bool, bool), error) {
	runtime.Goexit()
	return nil, nil
}

// A node waits for its views before it stops.
func TestAFailedLogLeavesNoViewOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShipment(t, nil)
		defer s.close()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			to := s.b.LocalAddr()
			err := s.a.InstallSnapshot(raft.ServerID(to), to, s.request(), &raft.InstallSnapshotResponse{}, failedLogSource{s.source})
			t.Errorf("the transfer returned %v without reading the log", err)
		}()
		<-ended
		if open := s.source.opened(); open != 0 {
			t.Errorf("%d views are still open", open)
		}
	})
}
