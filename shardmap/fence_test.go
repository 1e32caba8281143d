package shardmap

import "testing"

func TestFenceCoversExactlyTheLostShardAndItsUnknownSuccessors(t *testing.T) {
	rec := func(shard ShardID, from, to Slot, epoch uint64) Record {
		return Record{Shard: shard, Arc: Arc{From: from, To: to}, ArcEpoch: epoch}
	}
	m, err := NewMap(MapSpec{
		Records: []Record{rec(2, 0, 100, 2), rec(9, 100, 200, 1000), rec(4, 200, Slots, 1)},
		Fences:  []Fence{{Shard: 3, Arc: Arc{From: 100, To: 200}, ArcEpoch: 1000}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		rec    Record
		fenced bool
	}{
		"the lost shard":                        {rec(3, 100, 200, 2), true},
		"an unknown split of it":                {rec(5, 150, 200, 3), true},
		"a neighbour merged with it":            {rec(2, 0, 200, 3), true},
		"its parent, before the split":          {rec(2, 0, 200, 1), false},
		"its right neighbour":                   {rec(4, 200, Slots, 1), false},
		"its replacement":                       {rec(9, 100, 200, 1000), false},
		"a neighbour merged with the new shard": {rec(2, 0, 200, 1001), false},
	} {
		if got := m.Fenced(c.rec); got != c.fenced {
			t.Errorf("%s: fenced is %t", name, got)
		}
	}
}
