package health

import (
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestAdviceNamesItsPriceAndIsNoFinding(t *testing.T) {
	without := Diagnose(&adminv1.ClusterStatusResponse{}, time.Time{})
	with := Diagnose(&adminv1.ClusterStatusResponse{LayoutAdvice: &adminv1.LayoutAdvice{
		Shards: 2, CurrentShards: 14, Gain: 1.7321, CrossShardPerSecond: 900.4, RemainingPerSecond: 120, PutRatio: 0.66, GetRatio: 0.99, IdleNodes: 1,
	}}, time.Time{})
	if with.Healthy != without.Healthy || len(with.Problems) != len(without.Problems) || len(with.Warnings) != len(without.Warnings) {
		t.Errorf("the advice has changed the diagnosis to %+v", with)
	}
	a := with.LayoutAdvice
	got := strings.Join(append(a.Price, a.What, a.Command), "\n")
	const want = `1 node would hold no data
the highest rate of plain puts would fall by about 35%
a failover or a lost quorum of one shard would affect 1 in 2 keys
2 shards instead of 14 would allow about 1.7 times this load, as 900 transactions per second cross shards and only 120 still would
kvctl cluster reshard 2`
	if got != want || without.LayoutAdvice != nil {
		t.Errorf("the advice is:\n%s", got)
	}
}
