package groups

import (
	"errors"
	"testing"
	"time"

	"github.com/ringfort/ringfort/raftstore/group/grouptest"
)

func TestWritesWaitForAHoldAndThenShareAnEntry(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		h, err := r.Writes().Hold(t.Context(), time.Minute)
		grouptest.Must(t, err)
		defer h.Drop()
		before := r.Env.Writes.Stats().Entries
		a, b := r.Submit("a", "1"), r.Submit("b", "2")
		if len(a)+len(b) > 0 {
			t.Fatal("a write was answered during the hold")
		}
		grouptest.Must(t, errors.Join(h.Confirm(t.Context()), <-a, <-b))
		if entries := r.Env.Writes.Stats().Entries - before; entries != 1 {
			t.Errorf("the writes took %d entries, want 1", entries)
		}
	})
}
