package migrate

import (
	"strings"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// checkQuorums fails while nodes that may still run an older release could lead a shard among themselves.
// They would fetch the migrated map and pass for current nodes, although they ignore parts of a request,
// such as the shared range checks of a transaction.
//
// A node that has stored OldestLevel refuses their streams for good, so a shard that has passed stays safe.
func checkQuorums(current *shardmap.Map, statuses []peers.Status) error {
	stamped := make(map[shardmap.NodeID]bool)
	for _, status := range statuses {
		if status.GetStoredLevel() >= shardmap.OldestLevel {
			stamped[shardmap.NodeID(status.GetNode().GetId())] = true
		}
	}
	for _, record := range current.Records() {
		voters := 0
		var others []string
		for _, r := range record.Replicas {
			if r.Role != shardmap.Voter {
				continue
			}
			voters++
			if !stamped[r.Node] {
				node, _ := current.Node(r.Node)
				others = append(others, node.Name)
			}
		}
		if len(others) > voters/2 {
			return kverr.New(kverr.Unavailable, "a quorum of shard %d is on nodes that are down or run an older release (%s): "+
				"start them with this release, or repair the shard if they are lost (docs/operate/upgrade.md#older-clusters)",
				record.Shard, strings.Join(others, ", "))
		}
	}
	return nil
}
