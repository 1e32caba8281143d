package groups

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func TestABarrierWaitsUntilItsIndexIsApplied(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*grouptest.Replica)
		want kverr.Kind
	}{
		"applied": {func(r *grouptest.Replica) { r.Put("a", "1") }, kverr.None},
		"deposed": {func(r *grouptest.Replica) { r.Reads().Deposed() }, kverr.NotLeader},
		"late":    {func(r *grouptest.Replica) { r.Reads().Sweep(time.Now().Add(time.Minute)) }, kverr.Unavailable},
		"closed":  {func(r *grouptest.Replica) { r.Reads().Close(kverr.New(kverr.Closed, "stopping")) }, kverr.Closed},
	} {
		grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
			b := r.Reads().NewBarrier(replica.ReadSpec{}, time.Now().Add(time.Second))
			b.BeginAt(r.Applied().Current().Index+1, true)
			if synctest.Wait(); r.Admission().Reads.Empty() {
				t.Errorf("%s: the barrier did not wait", name)
			}
			c.then(r)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := b.Wait(ctx); kverr.KindOf(err) != c.want {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
