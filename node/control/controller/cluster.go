package controller

import (
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// Shards performs operations on the shards and replicas of the cluster. Every call may be repeated.
// The calls that take a record look for the shard's leader among its members until ctx ends.
type Shards interface {
	// ChangeMembers makes one membership change and returns the resulting record. With an empty
	// request it only reads the record. After an error it returns rec.
	ChangeMembers(ctx context.Context, rec shardmap.Record, change *peerv1.ChangeMembersRequest) (shardmap.Record, *peerv1.ChangeMembersResponse, error)
	// Split splits child off the shard and returns the records of both. With a nil child it only
	// reads the records that the last split left.
	Split(ctx context.Context, rec shardmap.Record, child *shardmap.Record) (parent, splitOff shardmap.Record, err error)
	// Merge asks the leader of one of the two shards to take a step, and returns that shard's record.
	Merge(ctx context.Context, rec shardmap.Record, step *peerv1.MergeShardRequest) (shardmap.Record, error)

	// Place makes a node follow rec: it deletes a replica that rec no longer names and, if wanted is
	// not zero, creates a blank one. It returns the replica that the node then has.
	Place(ctx context.Context, node shardmap.NodeID, rec shardmap.Record, wanted shardmap.ReplicaID) (shardmap.ReplicaID, error)
	// Discard deletes a diverged replica that rec no longer names.
	Discard(ctx context.Context, node shardmap.NodeID, rec shardmap.Record, replica shardmap.ReplicaID) error
	// Quarantine stops a replica that differs from the majority, and keeps its data.
	Quarantine(ctx context.Context, node shardmap.NodeID, rec shardmap.Record, replica shardmap.ReplicaID) error
	// PrepareSplit returns the size and the middle of a replica. With flush, the last change of its
	// slot range is made durable first.
	PrepareSplit(ctx context.Context, node shardmap.NodeID, shard shardmap.ShardID, flush bool) (*peerv1.PrepareSplitResponse, error)
	// AwaitFrozen waits until a node has applied the freeze of the right shard.
	AwaitFrozen(ctx context.Context, node shardmap.NodeID, left, right shardmap.Record) error
	// AwaitHistory waits briefly until a node's replica needs no more history from source, and returns
	// its progress.
	AwaitHistory(ctx context.Context, node shardmap.NodeID, shard shardmap.ShardID, source shardmap.ReplicaID) (*peerv1.AwaitHistoryResponse, error)
	// TransferLeader transfers the leadership of a shard.
	TransferLeader(ctx context.Context, from shardmap.NodeID, shard shardmap.ShardID, to shardmap.NodeID) error
	// RelayTransfer is like TransferLeader, but sends the request through the new leader.
	RelayTransfer(ctx context.Context, from shardmap.NodeID, shard shardmap.ShardID, to shardmap.NodeID) error

	// Position returns the end of a replica's log, or a zero position if the node has no replica.
	Position(ctx context.Context, node shardmap.NodeID, shard shardmap.ShardID) (p group.Position, hasLeader bool, err error)
	// Recover makes the only replica of goal the only voter of its shard, in the given term.
	Recover(ctx context.Context, goal shardmap.Record, term uint64) (shardmap.Record, error)
	// Inventory lists the replicas that a node stores.
	Inventory(ctx context.Context, node shardmap.NodeID) (recovery.Inventory, error)
}

// Observer reports the state of the cluster as the local node sees it.
type Observer interface {
	// Catalog returns the local replica of the system shard, if there is one.
	Catalog() (catalog.Catalog, bool)
	// Map returns the newest shard map of this node, or nil. It may lag behind the catalog.
	Map() *shardmap.Map
	// Changed returns channels that are closed by the next change of the system shard's leadership
	// or the cluster's membership, and of the map.
	Changed() (leadership, shardMap <-chan struct{})
	// Status asks all nodes for their state.
	Status(ctx context.Context) *adminv1.ClusterStatusResponse
	// Combine adds to a status what other nodes know about those that this node cannot reach.
	Combine(ctx context.Context, own *adminv1.ClusterStatusResponse) *adminv1.ClusterStatusResponse
	// SampleRequests returns a sample of the recent requests of each of the nodes that has one and responds.
	SampleRequests(ctx context.Context, nodes []shardmap.Node) []*adminv1.RequestSample
	// Alive returns the nodes that gossip considers alive.
	Alive() []shardmap.NodeID
	// Suspects returns the nodes whose replica differed from the majority at the last verification.
	Suspects(shard shardmap.ShardID) []string
	// NewestCopies asks all nodes for their shard maps and access tables, and returns the newest.
	NewestCopies(ctx context.Context) catalog.Copies
	// ShareSlowMark gives a mark to this node, and makes one attempt to give it to the others.
	ShareSlowMark(ctx context.Context, mark *adminv1.SlowMark, others []shardmap.Node)
}

// The values in a status that the controller acts on.
const (
	PhaseServing     = "serving"     // of a node
	StateQuarantined = "quarantined" // of a replica
)

// Timeouts that an implementation of Shards has in common with the controller.
const (
	// StepTimeout bounds one step of an operation, after which the shard's leader is looked up again.
	// Filling a learner may take many steps.
	StepTimeout = 30 * time.Second
	// StepPause is the pause between two attempts at a step.
	StepPause = 200 * time.Millisecond
)

// queryTimeout bounds a question to a shard's leader.
const queryTimeout = 5 * time.Second
