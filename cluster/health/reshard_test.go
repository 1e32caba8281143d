package health

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

func TestOnlyTheMomentOfAMergeIsExcusedDuringAReshard(t *testing.T) {
	freeze := func(r *response) {
		for _, replica := range r.Shards[1].Replicas {
			replica.Problem = frozenForMerge + " into its neighbour"
		}
	}
	vanish := func(r *response) {
		r.Shards[1].Replicas, r.Shards[1].LeaderNode, r.Shards[1].Ready = r.Shards[1].Replicas[2:], "", false
	}
	for name, tc := range map[string]struct {
		change  func(*response)
		healthy bool
	}{
		"between two steps":      {func(*response) {}, true},
		"frozen for the merge":   {func(r *response) { freeze(r); r.Reshard.MergingShard = 3 }, true},
		"left frozen":            {freeze, false},
		"ahead of the map":       {func(r *response) { freeze(r); vanish(r); r.Shards[0].Replicas[0].ArcEpoch = 1 }, true},
		"no leader in the merge": {func(r *response) { vanish(r); r.Reshard.MergingShard = 3 }, false},
	} {
		r := healthy()
		right := proto.CloneOf(r.Shards[0])
		right.Record.Shard, right.Record.Arc = 3, &kvv1.Arc{From: 1}
		r.Shards, r.Reshard = append(r.Shards, right), new(adminv1.ReshardProgress)
		tc.change(r)
		if report := Diagnose(r, time.Time{}); report.Healthy != tc.healthy {
			t.Errorf("%s: the problems are %v", name, report.Problems)
		}
	}
}
