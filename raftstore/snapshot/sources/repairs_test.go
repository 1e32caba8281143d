package sources

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
)

func TestSN12_ARepairYieldsToTheNodeWithTheLeastToSpare(t *testing.T) {
	for name, c := range map[string]struct {
		got  answers
		want float64
	}{
		"idle nodes":      {answers{"a": {Spare: 1}, "b": {Spare: 1}}, 0},
		"some clients":    {answers{"a": {Spare: 1}, "b": {Spare: 0.25}}, 0.75},
		"a strained node": {answers{"a": {Spare: 1}, "b": {}}, 1},
	} {
		if got := c.got.pressure(); got != c.want {
			t.Errorf("%s: the pressure is %v, want %v", name, got, c.want)
		}
	}
}

func TestSN12_LateAnswersEndTheSpeedup(t *testing.T) {
	ceiling := 1.0
	for range 3 * time.Second / bulk.RepairWindow {
		ceiling = answers{"a": {}, "b": {}}.nextCeiling(ceiling)
	}
	if want := bulk.Repair.Speedup(0); ceiling != want {
		t.Fatalf("with timely answers, the ceiling rose to %v, want %v", ceiling, want)
	}
	for range time.Second / bulk.RepairWindow {
		ceiling = answers{"a": {}, "b": nil}.nextCeiling(ceiling)
	}
	if ceiling != 1 {
		t.Errorf("the ceiling is %v after a second", ceiling)
	}
}

func TestSN12_AStrainedNodeHasNothingToSpare(t *testing.T) {
	for _, strained := range []bool{false, true} {
		grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
			h := New(r.Engine(), Options{Groups: r.Groups, ReplicationFactor: func() int { return 1 }, Strained: func() bool { return strained }})
			for range 5 * time.Second / bulk.RepairWindow {
				h.Headroom()
				time.Sleep(bulk.RepairWindow)
			}
			spare := 0.0
			for range time.Second / bulk.RepairWindow { // half of that may be calm
				spare = max(spare, h.Headroom().Spare)
				time.Sleep(bulk.RepairWindow)
			}
			if (spare == 0) != strained {
				t.Errorf("strained is %t, and it can spare %v", strained, spare)
			}
		})
	}
}
