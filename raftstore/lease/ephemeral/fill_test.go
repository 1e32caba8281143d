package ephemeral

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func TestHowFullATableIsAndWhereItIsDivided(t *testing.T) {
	afterB := shardmap.SlotOf([]byte("b")) + 1 // the slot of a is higher
	for name, tc := range map[string]struct {
		keys    map[string]int // by format
		percent int
		middle  shardmap.Slot
	}{
		"two tags":             {map[string]int{"{a}%d": 500, "{b}%d": 500}, 3, afterB},
		"mostly one tag":       {map[string]int{"{a}%d": 900, "%d": 100}, 3, 0},
		"long keys of one tag": {map[string]int{"{a}%01000d": 500, "{b}%d": 500}, 12, 0},
	} {
		var all []*state.Registration
		for format, n := range tc.keys {
			for i := range n {
				all = append(all, &state.Registration{Key: fmt.Sprintf(format, i)})
			}
		}
		table := NewRegistry(func() time.Duration { return 0 }).NewTable(nil)
		table.Replace(shardmap.Arc{To: shardmap.Slots}, slices.Values(all))
		if percent, middle := table.Percent(), table.Middle(); percent != tc.percent || middle != tc.middle {
			t.Errorf("%s: %d%% and slot %d, want %d%% and slot %d", name, percent, middle, tc.percent, tc.middle)
		}
	}
}
