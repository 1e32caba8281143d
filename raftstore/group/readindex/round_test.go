package readindex

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

func TestShardsShareAMessageToANodeThatIsNotSlow(t *testing.T) {
	for _, c := range []struct {
		shared time.Duration // the round trip to b
		want   []shardmap.NodeID
	}{
		{150, []shardmap.NodeID{"b"}},
		{250, []shardmap.NodeID{"b", "c"}},
	} {
		var r round
		for _, others := range [][]Voter{{{Node: "a"}, {Node: "b"}}, {{Node: "b"}, {Node: "c"}}} {
			r.parts = append(r.parts, &part{Member: Member{Voters: 3, Self: true, Others: others}, yes: 1})
		}
		asked := r.firstWave(map[shardmap.NodeID]time.Duration{"a": 1000, "b": c.shared, "c": 100})
		if got := slices.Sorted(maps.Keys(asked)); !slices.Equal(got, c.want) {
			t.Errorf("b answers in %v: asked %v, want %v", c.shared, got, c.want)
		}
	}
}
