package formation

import (
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestTheDefaultNumberOfShards(t *testing.T) {
	const level = shardmap.OneShardLevel
	for name, tc := range map[string]struct {
		nodes, factor, level int
		backupBytes          uint64
		want                 int
	}{
		"one node":           {1, 1, level, 0, 1},
		"three nodes":        {3, 3, level, 0, 1},
		"a spare node":       {4, 3, level, 0, 1},
		"two spare nodes":    {5, 3, level, 0, 10},
		"five replicas":      {6, 5, level, 0, 1},
		"one replica":        {3, 1, level, 0, 6},
		"an older node":      {3, 3, level - 1, 0, 6},
		"a small backup":     {3, 3, level, seedShardBytes, 1},
		"a larger backup":    {3, 3, level, seedShardBytes + 1, 6},
		"a very large one":   {3, 3, level, 40 * seedShardBytes, 40},
		"an impossible size": {3, 3, level, 1<<64 - 1, MaxShards},
	} {
		if got := DefaultShards(tc.nodes, tc.factor, tc.level, tc.backupBytes); got != tc.want {
			t.Errorf("%s: got %d shards, want %d", name, got, tc.want)
		}
	}
}
