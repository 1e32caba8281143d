package health

import (
	"fmt"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// nodeFlow is what the leaders of all shards report about one node's part in flow control.
type nodeFlow struct {
	slowsShards, exemptShards, neededShards int
	missingBytes, unappliedBytes            uint64 // in the shards that need it
}

// flowsByNode adds up those reports by node ID.
func flowsByNode(nodes []*adminv1.NodeSummary) map[string]nodeFlow {
	flows := make(map[string]nodeFlow)
	for _, n := range nodes {
		for _, id := range n.GetFlow().GetSlowedBy() {
			f := flows[id]
			f.slowsShards++
			flows[id] = f
		}
		for _, id := range n.GetFlow().GetExempt() {
			f := flows[id]
			f.exemptShards++
			flows[id] = f
		}
		for _, backlog := range n.GetFlow().GetBacklogs() {
			f := flows[backlog.GetNodeId()]
			f.neededShards++
			f.missingBytes += backlog.GetMissingBytes()
			f.unappliedBytes += backlog.GetUnappliedBytes()
			flows[backlog.GetNodeId()] = f
		}
	}
	return flows
}

func (n Node) flowProblems() (all []Problem) {
	if n.flow.slowsShards > 0 {
		all = append(all, Problem{
			Code: WritesSlowed,
			What: fmt.Sprintf("%s limits the writes of %s to what its storage can absorb", n.Label(), shardCount(n.flow.slowsShards)),
			Hint: "write less, use faster disks or add nodes (docs/operate/overload.md)",
		})
	}
	if n.flow.exemptShards > 0 {
		all = append(all, Problem{
			Code: SlowFollower,
			What: fmt.Sprintf("%s is too slow for the writes of %s, whose leaders no longer wait for it", n.Label(), shardCount(n.flow.exemptShards)),
			Hint: "check its disk and processors, or replace the node (docs/operate/overload.md)",
		})
	}
	if n.flow.neededShards > 0 {
		all = append(all, Problem{
			Code: SlowFollower,
			What: fmt.Sprintf("%s is behind in %s whose quorum needs it: it has %s to receive and %s to apply", n.Label(),
				shardCount(n.flow.neededShards), humanize.IBytes(n.flow.missingBytes), humanize.IBytes(n.flow.unappliedBytes)),
			Hint: "keep it running, and bring back the other replicas: writes wait until it has received everything, and then run at its pace (docs/operate/overload.md)",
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
