package rangecheck

import (
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

func TestRG1_SharedVersionsApplyOnlyToRangesWithoutTheirOwn(t *testing.T) {
	seam := shardmap.SlotOf([]byte(dir.From))
	halves := func(left, right uint64) []replica.ArcVersion {
		return []replica.ArcVersion{{Arc: shardmap.Arc{To: seam}, Version: left}, {Arc: shardmap.Arc{From: seam, To: shardmap.Slots}, Version: right}}
	}
	before, after := halves(readAt+1, readAt), halves(readAt, readAt+1) // a put in dir
	for name, c := range map[string]struct {
		own, shared []replica.ArcVersion
		want        Verdict
	}{
		"shared ones before it": {nil, before, Changed},
		"shared ones after it":  {nil, after, Unchanged},
		"its own before it":     {before, after, Changed},
		"its own after it":      {after, before, Unchanged},
	} {
		f := newFake(t)
		f.put("{d}/a")
		other := Condition{Range: keyrange.Range{From: "x", To: "y", Slots: allSlots}}
		res, err := f.checker.Check(t.Context(), Request{Conditions: []Condition{other, {Range: dir, Since: c.own}}, Shared: c.shared})
		if err != nil || res.Verdict != c.want || c.want == Changed && res.Condition != 1 {
			t.Errorf("%s: got %+v, %v", name, res, err)
		}
	}
}

func TestRG1_TheWorkForSharedVersionsIsBounded(t *testing.T) {
	f := newFake(t)
	f.put("x")
	oneSlot := Condition{Range: keyrange.Range{From: "a", To: "b", Slots: shardmap.Arc{To: 1}}}
	req := Request{Conditions: slices.Repeat([]Condition{oneSlot}, 2*maxWork/shardmap.Slots)}
	for _, arc := range shardmap.Arcs(shardmap.Slots) {
		req.Shared = append(req.Shared, replica.ArcVersion{Arc: arc, Version: readAt})
	}
	if res, err := f.checker.Check(t.Context(), req); res.Verdict != Compacted {
		t.Errorf("got %v, %v", res.Verdict, err)
	}
}
