package node

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps the newest events of the cluster in the system shard, where a new leader of it
// finds them.

// Kinds of events.
const (
	eventMoved    = "moved"     // a replica is on another node now
	eventFailed   = "failed"    // a move of one was given up, to be tried again
	eventDraining = "draining"  // a node is to hold nothing
	eventTaking   = "undrained" // it may hold replicas again
	eventLost     = "lost"      // a node has been silent for so long that its replicas are replaced
	eventRemoved  = "removed"   // a node was taken out of the cluster
	eventSplit    = "split"     // a shard was divided
	eventMerged   = "merged"    // a shard has taken in its neighbour
	eventRecovery = "recovery"  // a shard goes on with one replica, and without what only the others had

	eventRecreated = "recreated" // a shard that had lost all replicas was replaced
	eventFactor    = "factor"    // the replication factor was changed

	eventDiverged     = "diverged"     // a replica was quarantined because its log conflicts with its leader's
	eventInconsistent = "inconsistent" // a verification found that replicas differ
	eventConsistent   = "consistent"   // a later one found them equal
	eventRebuilt      = "rebuilt"      // a replica was replaced with a copy from its leader
)

// note writes an event down. One that cannot be written is logged only: what it tells of has
// happened.
func (n *Node) note(ctx context.Context, system systemShard, e *adminv1.Event) {
	for id, name := range map[string]*string{e.Node: &e.NodeName, e.ToNode: &e.ToName} {
		if node, known := n.maps.Map().Node(shardmap.NodeID(id)); known {
			*name = node.Name
		}
	}
	number, err := system.nextNumber(ctx, registry.EventNumberKey())
	if err == nil {
		e.Number, e.UnixUs = number, uint64(n.deps.Clock.WallMicros())
		entry := registry.EventEntry(e)
		err = system.propose(ctx, []state.Op{{Kind: state.OpPut, Key: entry.Key, Value: entry.Value}})
	}
	n.log.Info("cluster event", "kind", e.Kind, "shard", e.Shard, "node", e.NodeName, "to", e.ToName, "detail", e.Detail)
	if err != nil {
		n.log.Warn("an event of the cluster was not written down", "kind", e.Kind, "error", err)
	}
}

// Events implements adminv1.AdminServer.
func (s adminService) Events(_ context.Context, req *adminv1.EventsRequest) (*adminv1.EventsResponse, error) {
	system, err := s.n.leadSystem()
	if err != nil {
		return nil, err
	}
	events, err := registry.Events(system.group.ScanLocal, req.GetAfter())
	if err != nil {
		return nil, err
	}
	return &adminv1.EventsResponse{Events: events}, nil
}
