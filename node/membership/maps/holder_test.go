package maps_test

import (
	"testing"
	"testing/synctest"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/shardmap"
)

func TestN2MapOnlyRises(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := fixture.Holder(fixture.Dir(t), nil)
		if h.Offer(nil) || h.Map() != nil {
			t.Fatal("took no map for a map")
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			if m, err := h.Await(t.Context()); err != nil || m.Epoch() != 5 {
				t.Errorf("awaited %d, %v", m.Epoch(), err)
			}
		}()
		synctest.Wait()
		for _, c := range []struct {
			m     *shardmap.Map
			taken bool
			epoch uint64
		}{
			{fixture.Map(t, 9, "other"), false, 0},
			{fixture.Map(t, 5, fixture.Cluster), true, 5},
			{fixture.Map(t, 5, fixture.Cluster), false, 5},
			{fixture.Map(t, 4, fixture.Cluster), false, 5},
			{fixture.Map(t, 6, fixture.Cluster), true, 6},
		} {
			if taken := h.Offer(c.m); taken != c.taken || h.Map().Epoch() != c.epoch {
				t.Errorf("offered %d of %s: taken %v, now %d", c.m.Epoch(), c.m.ClusterID(), taken, h.Map().Epoch())
			}
			synctest.Wait()
		}
		<-done
	})
}
