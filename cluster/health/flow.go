package health

import (
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// flowCounts counts, by node ID, the shards whose leaders name that node in flow control.
func flowCounts(nodes []*adminv1.NodeSummary) (slows, exempt map[string]int) {
	slows, exempt = make(map[string]int), make(map[string]int)
	for _, n := range nodes {
		for _, id := range n.GetFlow().GetSlowedBy() {
			slows[id]++
		}
		for _, id := range n.GetFlow().GetExempt() {
			exempt[id]++
		}
	}
	return slows, exempt
}

func (n Node) flowProblems() (all []Problem) {
	if n.slowsShards > 0 {
		all = append(all, Problem{
			Code: WritesSlowed,
			What: fmt.Sprintf("%s limits the writes of %s to what its storage can absorb", n.Label(), shardCount(n.slowsShards)),
			Hint: "write less, use faster disks or add nodes (docs/overload.md)",
		})
	}
	if n.exemptShards > 0 {
		all = append(all, Problem{
			Code: SlowFollower,
			What: fmt.Sprintf("%s is too slow for the writes of %s, whose leaders no longer wait for it", n.Label(), shardCount(n.exemptShards)),
			Hint: "check its disk and processors, or replace the node (docs/overload.md)",
		})
	}
	return all
}

func shardCount(n int) string {
	if n == 1 {
		return "1 shard"
	}
	return fmt.Sprintf("%d shards", n)
}
