package placement

import "github.com/ringfort/ringfort/shardmap"

// Condition says what becomes of the replicas that a node holds.
type Condition uint8

// The conditions.
const (
	Open    Condition = iota // keeps its replicas and takes more
	Closed                   // keeps them and takes none, for a moment
	Unfit                    // the same, and replicas that it is still getting are given up
	Leaving                  // gives them all away: it is drained, or lost
)

// Node is a node of the cluster.
type Node struct {
	ID        shardmap.NodeID
	Zone      string
	Condition Condition
	// Away is set while the node is unreachable. Unless it is Leaving, rebalancing expects it back.
	Away bool
	// Room is how many bytes the node can receive before it is low on disk space.
	Room uint64
}

// View is the cluster as a plan sees it.
type View struct {
	Factor  int // voters that each shard should have
	Records []shardmap.Record
	Nodes   []Node
	// Lost are replicas that do not run any more though their nodes do.
	Lost map[shardmap.ReplicaID]bool
	// Later are shards that are left as they are for now: they have no leader, another operation
	// has their lock, or their last one failed. The others do not wait for them.
	Later map[shardmap.ShardID]bool
	// Paused are shards with a replica on a node that is away. They are repaired and drained, but
	// nothing else changes them.
	Paused map[shardmap.ShardID]bool
	// Senders are the nodes that may send each shard's data, the leader first. A shard without a
	// leader has none. If the map is nil, every healthy voter may send.
	Senders map[shardmap.ShardID][]shardmap.NodeID
	// Running are the moves that are being carried out. The plan counts them as done.
	Running map[shardmap.ShardID]Step
	// Recorded is the last move that was begun for each shard. It may have ended since.
	Recorded map[shardmap.ShardID]Step
	// Even has replicas spread over zones, and nodes hold about as many each.
	Even bool
	// Weight is each shard's part of the cluster's data and writes, all of which are 1, or
	// less where there is little of either. Nodes with as many replicas each exchange some by it.
	Weight map[shardmap.ShardID]float64
	// Bytes is the size of one replica of each shard, where it is known.
	Bytes map[shardmap.ShardID]uint64
	// Copysets says where the replicas belong. Make needs those that [Regroup] has returned for this view.
	Copysets Copysets
}

// Reason says what a step is good for.
type Reason uint8

// String is the reason in a word, as operators and their programs see it.
func (r Reason) String() string {
	return [...]string{"", "finish", "missing", "lost", "leave", "spread", "even", "requested"}[r]
}

// The reasons, the most urgent one first.
const (
	Finish    Reason = iota + 1 // a move was cut short, or the replication factor was lowered
	Missing                     // the shard has too few replicas
	Lost                        // the replica does not run any more
	Leave                       // its node is drained, or lost
	Spread                      // two replicas share a zone, and need not
	Even                        // its node holds more than others, or is in another copyset
	Requested                   // an operator or a merge has asked for it; no plan has this reason
)

// Step is one move of a replica. From is empty where one is added, To where one is removed.
type Step struct {
	Shard    shardmap.ShardID
	From, To shardmap.NodeID
	Reason   Reason
	// Sender is the node that sends the data. It is chosen when the step can start.
	Sender shardmap.NodeID
}

// Plan is what should happen to the replicas of a cluster.
type Plan struct {
	// Steps would follow each other if nothing else changed, the most urgent first.
	Steps []Step
	// Start are those of the steps that can start now, all at the same time.
	Start []Step
	// Stuck are steps that are needed, but for which there is no node.
	Stuck []Step
	// Unfit and Repair are the shards whose running move must stop, because its target is unfit or
	// because the shard needs a repair.
	Unfit, Repair []shardmap.ShardID
	// Delayed are the shards that need a repair but are left alone because of View.Later.
	Delayed []shardmap.ShardID
}

// maxSteps bounds how far rebalancing looks ahead.
const maxSteps = 1000

// Make returns the plan for a view. It plans as if any number of moves could run and every node that
// is away were back, and then starts only the steps that are possible now. The end of a move or the
// return of a node therefore undoes nothing.
func Make(v View) Plan {
	p := newPlanner(v)
	p.review()
	p.restoreCopies()
	if v.Even && len(p.Stuck) == 0 {
		p.spreadOverZones()
		p.gather()
		p.rebalance()
	}
	return p.Plan
}

// All returns the steps that would follow each other if nothing else changed.
func All(v View) (steps, stuck []Step) {
	plan := Make(v)
	return plan.Steps, plan.Stuck
}
