package keepalive

import (
	"context"
	"sync/atomic"

	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

// possibleLeaders returns for each node the shards that it holds and no other node is known to lead.
func (c *Cluster) possibleLeaders() map[shardmap.NodeID][]shardmap.ShardID {
	mayLead := make(map[shardmap.NodeID][]shardmap.ShardID)
	for _, record := range c.Map().Records() {
		leader := c.Leaders.Leader(record.Shard).Node
		for _, r := range record.Replicas {
			if leader == "" || leader == r.Node {
				mayLead[r.Node] = append(mayLead[r.Node], record.Shard)
			}
		}
	}
	return mayLead
}

// whileNeeded returns a context that ends once a node is silent and others lead all these shards. Until
// then it could expire keys, so it gets all the time that there is.
func (c *Cluster) whileNeeded(ctx context.Context, node shardmap.NodeID, shards []shardmap.ShardID) (_ context.Context, done func()) {
	if len(shards) == 0 {
		return c.Leaders.Attempt(ctx, leadersearch.Target{Node: node})
	}
	needed, cancel := context.WithCancel(ctx)
	var replaced atomic.Int32
	var stops []func()
	for _, shard := range shards {
		stops = append(stops, c.Leaders.Watch(leadersearch.Target{Node: node, Shard: shard}, func() {
			if int(replaced.Add(1)) == len(shards) {
				cancel()
			}
		}))
	}
	return needed, func() {
		for _, stop := range stops {
			stop()
		}
		cancel()
	}
}
