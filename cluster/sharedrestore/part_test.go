package sharedrestore

import (
	"math"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/shardmap"
)

func TestPartsCoverAllSlots(t *testing.T) {
	shards := []shardmap.Arc{{To: 100}, {From: 100, To: 5000}, {From: 5000, To: shardmap.Slots}}
	for parts := 1; parts <= restores.MaxParts; parts++ {
		ends := Divide(parts, shards)
		if len(slices.Compact(ends)) != parts || !slices.IsSorted(ends) || ends[0] == 0 || ends[parts-1] != shardmap.Slots {
			t.Errorf("%d parts end at %v", parts, ends)
		}
	}
	if ends := Divide(2, shards); ends[0] != 100 {
		t.Errorf("the parts %v divide a shard", ends)
	}
}

func TestAllPartsTogetherYieldLikeOneProcess(t *testing.T) {
	for _, whole := range []float64{0.1, 0.9, 1} {
		part := &Part{Of: 8, held: new(atomic.Uint32)}
		part.held.Store(3)
		o := restores.RestoreOptions{Share: func() float64 { return whole }}
		part.Pace(&o)
		if allPause := math.Pow(1-o.Share(), 3); math.Abs(allPause-(1-whole)) > 1e-9 || o.Rate != 0 {
			t.Errorf("with a share of %v, three processes pause together for %v of the time, at the rate %d", whole, allPause, o.Rate)
		}
	}
}
