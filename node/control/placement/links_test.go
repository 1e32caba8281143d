package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestLeadersLeaveBrokenLinks(t *testing.T) {
	// Nodes are letters. A shard is its leader and the other candidates, and the system shard is first.
	for name, tc := range map[string]struct{ links, shards, want string }{
		"no broken link":                   {"", "abc bac", ""},
		"both ends of one link":            {"ab", "ac bc cab", "2:b>c 1:a>c"},
		"spread over the others":           {"ab", "cde acd acd bcd", "4:b>d 3:a>c 2:a>d"},
		"one node with many":               {"ad bd cd", "eab de abe bce", "2:d>e"},
		"the controller leaves either end": {"ad bd", "abe abe", "1:a>e"},
		"one end if there is no other way": {"ab cd", "e ad cb bd", "3:c>b 2:a>d"},
		"no candidate":                     {"ab", "c a b", ""},
	} {
		var links []Link
		for _, l := range strings.Fields(tc.links) {
			links = append(links, LinkBetween(shardmap.NodeID(l[:1]), shardmap.NodeID(l[1:])))
		}
		var shards []Led
		for i, nodes := range strings.Fields(tc.shards) {
			shards = append(shards, Led{Shard: shardmap.SystemShard + shardmap.ShardID(i)})
			for _, n := range nodes {
				shards[i].Nodes = append(shards[i].Nodes, shardmap.NodeID(n))
			}
		}
		var got []string
		for _, h := range AwayFromLinks(links, shards) {
			got = append(got, fmt.Sprintf("%d:%s>%s", h.Shard, string(h.From), string(h.To)))
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: got %v, want %s", name, got, tc.want)
		}
	}
}

func TestOnlyAMissingMajorityMakesVotersOfADataShardPoorlyLinked(t *testing.T) {
	withSpace := []shardmap.NodeID{"b", "c"} // of three voters
	for _, c := range []struct {
		broken []Link
		shard  shardmap.ShardID
		want   []shardmap.NodeID
	}{
		{nil, shardmap.SystemShard, nil},
		{[]Link{{"b", "c"}}, 2, withSpace},
		{[]Link{{"b", "d"}, {"c", "e"}}, 2, nil},
		{[]Link{{"b", "x"}, {"c", "x"}}, shardmap.SystemShard, withSpace},
		{[]Link{{"b", "x"}}, shardmap.SystemShard, withSpace[:1]},
	} {
		if got := PoorlyLinked(c.broken, c.shard, withSpace, 3); !slices.Equal(got, c.want) {
			t.Errorf("shard %d without the links %v: got %v, want %v", c.shard, c.broken, got, c.want)
		}
	}
}
