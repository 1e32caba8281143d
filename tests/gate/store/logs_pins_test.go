package store

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/storage/truncation"
)

func TestAPinKeepsTheLogUntilItsTransferFails(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		f := truncation.NewFlusher(r.Engine(), truncation.Options{
			Groups: r.Groups, ObserveLogs: func(_, _ int64) {}, Logger: grouptest.Logger,
			FlushBytes: 1, FlushInterval: time.Second, LogBytesPerShard: 1 << 10, MaxLogBytes: 1 << 20,
		})
		pinned := r.Status().LastIndex
		ended := f.PinForSnapshot(r.Group, pinned, "a follower")
		for range 2 * group.KeptEntries {
			r.Put("a", strings.Repeat("v", 1<<10))
		}
		var loop sync.WaitGroup
		loop.Go(f.Run)
		defer loop.Wait()
		defer r.Engine().BeginStop()

		if time.Sleep(2 * time.Second); r.Status().FirstIndex > pinned {
			t.Errorf("the log begins at %d, after the pin at %d", r.Status().FirstIndex, pinned)
		}
		ended(false)
		if time.Sleep(2 * time.Second); r.Status().FirstIndex <= pinned || f.Stats().Pins != 0 {
			t.Errorf("after the transfer the log still begins at %d: %+v", r.Status().FirstIndex, f.Stats())
		}
	})
}
