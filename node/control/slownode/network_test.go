package slownode

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestSL1_OnlyTheCommonEndOfSlowLinksIsBlamed(t *testing.T) {
	for links, want := range map[string]shardmap.NodeID{"ab ba": "", "ab ac": "a", "ba ca": "a", "ab bc ca": ""} {
		var shard shardmap.Record
		reports := make(map[shardmap.NodeID]Report)
		for _, id := range []shardmap.NodeID{"a", "b", "c"} {
			shard.Replicas = append(shard.Replicas, shardmap.Replica{Node: id, Role: shardmap.Voter})
			reports[id] = Report{}
		}
		for _, link := range strings.Fields(links) {
			from, to := shardmap.NodeID(link[:1]), shardmap.NodeID(link[1:])
			reports[from] = Report{SlowLinks: append(reports[from].SlowLinks, to)}
		}
		var got shardmap.NodeID
		for id := range slowNetworks(reports, []shardmap.Record{shard}) {
			got += id
		}
		if got != want {
			t.Errorf("the slow links %s are blamed on %q", links, got)
		}
	}
}
