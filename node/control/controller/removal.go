package controller

import (
	"context"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// Drain marks a node as draining, or clears the mark. [Controller.Run] then moves the node's replicas
// away, after which [Controller.Remove] can remove it.
func (c *Controller) Drain(ctx context.Context, id shardmap.NodeID, draining bool) error {
	system, err := c.Lead()
	if err != nil {
		return err
	}
	m, err := system.AppliedMap()
	if err != nil {
		return err
	}
	stay := 0
	for _, node := range m.Nodes() {
		if node.ID != id && !node.Draining {
			stay++
		}
	}
	if draining && stay < m.ReplicationFactor() {
		return kverr.New(kverr.Conflict, "the replication factor is %d, but the number of usable nodes would drop to %d: add a node first, or lower the replication factor",
			m.ReplicationFactor(), stay)
	}
	changed := false
	err = system.Change(ctx, registry.NodeKey(id), func(was replica.Value) ([]byte, error) {
		node, err := memberOf(id, was)
		if changed = err == nil && node.Draining != draining; !changed {
			return nil, err
		}
		node.Draining = draining
		return registry.NodeEntry(node).Value, nil
	})
	if err == nil && changed {
		kind := catalog.EventDraining
		if !draining {
			kind = catalog.EventUndrained
		}
		c.RecordEvent(ctx, system, &adminv1.Event{Kind: kind, Node: string(id)})
	}
	return err
}

// memberOf decodes the registry entry of a node. It fails if the node is not a member.
func memberOf(id shardmap.NodeID, entry replica.Value) (shardmap.Node, error) {
	if !entry.Found {
		return shardmap.Node{}, kverr.New(kverr.Invalid, "node %s is not in the cluster", id.Short())
	}
	node, removed, err := registry.NodeOf(entry.Data)
	if removed {
		err = kverr.New(kverr.Invalid, "node %s was removed from the cluster", id.Short())
	}
	return node, err
}

// Remove removes a node that has no replicas from the cluster, permanently unless it may return.
func (c *Controller) Remove(ctx context.Context, id shardmap.NodeID, mayReturn bool) error {
	system, unlock, err := c.Lock(ctx) // a move might be about to give it a replica
	if err != nil {
		return err
	}
	defer unlock()
	return c.removeNode(ctx, system, id, mayReturn)
}

// forget starts to remove the dead nodes that have no replicas left from the cluster. A node that runs
// again rejoins as an empty member.
func (c *Controller) forget(ctx context.Context, m *shardmap.Map, lost []shardmap.NodeID) {
	empty := slices.DeleteFunc(slices.Clone(lost), func(id shardmap.NodeID) bool {
		runs := slices.Contains(c.cluster.Alive(), id) // It is only cut off, and stays a member.
		return runs || slices.ContainsFunc(m.Records(), func(rec shardmap.Record) bool { return holdsAny(rec, id) })
	})
	if len(empty) == 0 || !c.forgetting.CompareAndSwap(false, true) {
		return
	}
	c.background.Go(func() {
		defer c.forgetting.Store(false)
		for _, id := range empty {
			if err := c.forgetNode(ctx, m, id); err != nil && ctx.Err() == nil {
				c.log.Warn("could not remove a dead node that has no replicas left", "node", id.Short(), "error", err)
			}
		}
	})
}

func (c *Controller) forgetNode(ctx context.Context, m *shardmap.Map, id shardmap.NodeID) error {
	if err := c.canSpareAll(ctx, m, id); err != nil { // do not interrupt the moves in vain
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()
	system, unlock, err := c.Lock(waiting)
	if err != nil {
		return err
	}
	defer unlock()
	if slices.Contains(c.cluster.Alive(), id) {
		return nil
	}
	return c.removeNode(ctx, system, id, true)
}

// removeNode removes a node that has no replicas from the map. With mayReturn, the node rejoins
// automatically when it runs again. Removing a node twice is not an error, because the response to an
// earlier call may have been lost.
func (c *Controller) removeNode(ctx context.Context, system catalog.Catalog, id shardmap.NodeID, mayReturn bool) error {
	m, err := system.AppliedMap()
	if err != nil {
		return err
	}
	if err := c.canSpareAll(ctx, m, id); err != nil {
		return err
	}
	changed, name := false, ""
	err = system.Change(ctx, registry.NodeKey(id), func(was replica.Value) ([]byte, error) {
		if !was.Found {
			return nil, kverr.New(kverr.Invalid, "node %s is not in the cluster", id.Short())
		}
		node, removed, err := registry.NodeOf(was.Data)
		if changed = err == nil && !removed; !changed {
			return nil, err
		}
		name = node.Name
		return registry.RemovedEntry(node, mayReturn).Value, nil
	})
	if err == nil && changed {
		c.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventRemoved, Node: string(id), NodeName: name})
	}
	return err
}

func (c *Controller) canSpareAll(ctx context.Context, m *shardmap.Map, id shardmap.NodeID) error {
	for _, rec := range m.Records() {
		if err := c.canSpare(ctx, rec, id); err != nil {
			return err
		}
	}
	return nil
}

// canSpare fails if the node is still a member of the shard. It asks the shard's leader, because the
// map may be stale. Unfinished moves between other nodes are no obstacle: even if a move has already
// removed the node's replica, the control loop finishes it without naming the node.
func (c *Controller) canSpare(ctx context.Context, rec shardmap.Record, id shardmap.NodeID) error {
	if _, holds := rec.On(id); !holds {
		asking, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		var err error
		if rec, _, err = c.shards.ChangeMembers(asking, rec, &peerv1.ChangeMembersRequest{}); err != nil {
			return kverr.New(kverr.Unavailable, "cannot determine whether node %s has a replica: %w", id.Short(), err)
		}
	}
	if _, holds := rec.On(id); holds {
		return kverr.New(kverr.Conflict, "node %s still has a replica of shard %d: drain it first, or replace it if it is permanently lost", c.NameOf(id), rec.Shard)
	}
	return nil
}
