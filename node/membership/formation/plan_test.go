package formation

import (
	"testing"
)

func TestTheDefaultNumberOfShards(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes, factor int
		backupBytes   uint64
		want          int
	}{
		"one node":           {1, 1, 0, 1},
		"three nodes":        {3, 3, 0, 1},
		"a spare node":       {4, 3, 0, 1},
		"two spare nodes":    {5, 3, 0, 10},
		"five replicas":      {6, 5, 0, 1},
		"one replica":        {3, 1, 0, 6},
		"a small backup":     {3, 3, seedShardBytes, 1},
		"a larger backup":    {3, 3, seedShardBytes + 1, 6},
		"a very large one":   {3, 3, 40 * seedShardBytes, 40},
		"an impossible size": {3, 3, 1<<64 - 1, MaxShards},
	} {
		if got := DefaultShards(tc.nodes, tc.factor, tc.backupBytes); got != tc.want {
			t.Errorf("%s: got %d shards, want %d", name, got, tc.want)
		}
	}
}
