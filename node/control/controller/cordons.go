package controller

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// A cordon is part of a node's entry in the shard map, and is in force for as long as it is there.
// Only the controller expires it, by the system shard's clock (MT2).

// maxCordon limits how long a mistyped duration can leave shards without a repair.
const maxCordon = 7 * 24 * time.Hour

// Cordon keeps leaders and new replicas off a node, and postpones its repair, for d from now. It
// returns the expiration time. Without force, it refuses to add a node to other cordoned ones if a
// shard needs one of them for its quorum.
func (c *Controller) Cordon(ctx context.Context, id shardmap.NodeID, d time.Duration, force bool) (until uint64, err error) {
	if d < time.Second || d > maxCordon {
		return 0, kverr.New(kverr.Invalid, "a cordon must last between 1s and %dh, not %v: drain a node that will be away for longer", maxCordon/time.Hour, d)
	}
	err = c.changeCordons(ctx, func(system catalog.Catalog, m *shardmap.Map, now uint64) error {
		if err := checkCordon(m, id); err != nil && !force {
			return err
		}
		until = now + uint64(d.Microseconds())
		return c.setCordon(ctx, system, m, id, until, "until "+formatMicros(until))
	})
	return until, err
}

// Uncordon ends the cordon of a node, and reports whether there was one.
func (c *Controller) Uncordon(ctx context.Context, id shardmap.NodeID) (was bool, err error) {
	err = c.changeCordons(ctx, func(system catalog.Catalog, m *shardmap.Map, _ uint64) error {
		was = m.Cordoned(id)
		return c.setCordon(ctx, system, m, id, 0, "")
	})
	return was, err
}

// expireCordons ends the cordons whose time has passed.
func (c *Controller) expireCordons(ctx context.Context) error {
	return c.changeCordons(ctx, func(system catalog.Catalog, m *shardmap.Map, now uint64) error {
		for _, node := range m.Nodes() {
			if node.Cordoned() && node.CordonedUntil <= now {
				if err := c.setCordon(ctx, system, m, node.ID, 0, "the cordon expired"); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// changeCordons calls change with the current map and shard time. Calls take turns, so that two
// operators cannot both pass checkCordon, and an expiration cannot undo an extension.
func (c *Controller) changeCordons(ctx context.Context, change func(system catalog.Catalog, m *shardmap.Map, now uint64) error) error {
	select {
	case c.cordoning <- struct{}{}:
		defer func() { <-c.cordoning }()
	case <-ctx.Done():
		return ctx.Err()
	}
	system, err := c.Lead()
	if err != nil {
		return err
	}
	now, err := system.Now(ctx)
	if err != nil {
		return err
	}
	m, err := system.AppliedMap() // current after that read
	if err != nil {
		return err
	}
	return change(system, m, now)
}

// checkCordon fails if a shard could not spare a node together with those that are already cordoned.
func checkCordon(m *shardmap.Map, id shardmap.NodeID) error {
	if m.Cordoned(id) {
		return nil
	}
	for _, rec := range m.Records() {
		voters := slices.DeleteFunc(slices.Clone(rec.Replicas), func(r shardmap.Replica) bool { return r.Role != shardmap.Voter })
		var others []string
		for _, r := range voters {
			if node, _ := m.Node(r.Node); node.Cordoned() {
				others = append(others, node.Name)
			}
		}
		own, holds := rec.On(id)
		if holds && own.Role == shardmap.Voter && len(others) > 0 && len(voters)-len(others)-1 <= len(voters)/2 {
			return kverr.New(kverr.Conflict, "shard %d would have no quorum without this node and those that are already cordoned (%s): "+
				"finish their maintenance and run kvctl node uncordon first, or override this with kvctl node cordon --force", rec.Shard, strings.Join(others, ", "))
		}
	}
	return nil
}

// setCordon stores the expiration time of a cordon, or 0 for none, and tells all nodes.
func (c *Controller) setCordon(ctx context.Context, system catalog.Catalog, m *shardmap.Map, id shardmap.NodeID, until uint64, detail string) error {
	switch node, member := m.Node(id); {
	case !member: // rewriting the entry of a forgotten node would make it a member again
		return kverr.New(kverr.Invalid, "node %s is not a member of the cluster: kvctl cluster nodes lists the members", id.Short())
	case node.CordonedUntil == until:
		return nil
	}
	err := system.Change(ctx, registry.NodeKey(id), func(was replica.Value) ([]byte, error) {
		node, err := memberOf(id, was)
		node.CordonedUntil = until
		return registry.NodeEntry(node).Value, err
	})
	if err != nil {
		return err
	}
	kind := catalog.EventCordoned
	if until == 0 {
		kind = catalog.EventUncordoned
	}
	c.RecordEvent(ctx, system, &adminv1.Event{Kind: kind, Node: string(id), Detail: detail})
	return system.Publish(ctx)
}

// enforceCordons is the part of a pass that expires cordons and moves leaders off cordoned nodes.
func (c *Controller) enforceCordons(ctx context.Context, m *shardmap.Map, status *adminv1.ClusterStatusResponse) {
	if !slices.ContainsFunc(m.Nodes(), shardmap.Node.Cordoned) {
		return
	}
	// This also waits for a call of Cordon, which must record its event while this node still leads.
	if err := c.expireCordons(ctx); err != nil {
		c.log.Warn("could not check whether cordons have expired", "error", err)
		return
	}
	due := c.offCordoned(m, status)
	for _, h := range due {
		c.noteTransfer(h)
	}
	c.transferLeaders(ctx, due, "off a cordoned node")
}

// offCordoned gives each shard that a cordoned node leads to the successor that leads the fewest.
func (c *Controller) offCordoned(m *shardmap.Map, status *adminv1.ClusterStatusResponse) []placement.HandOver {
	return c.offNodes(m, status, m.Cordoned)
}

// offNodes is like offCordoned, for the nodes that yields selects.
func (c *Controller) offNodes(m *shardmap.Map, status *adminv1.ClusterStatusResponse, yields func(shardmap.NodeID) bool) (due []placement.HandOver) {
	running, leads := runningMembers(m, status), make(map[shardmap.NodeID]uint32)
	for id, node := range running {
		leads[id] = node.GetLeaders()
	}
	for _, s := range status.GetShards() {
		from := shardmap.NodeID(s.GetLeaderNode())
		// If the replicas differ, the choice of the leader decides which data survives.
		if !yields(from) || !s.GetReady() || running[from] == nil || hasDiverged(s) {
			continue
		}
		if fit := c.withoutSlow(c.uncordonedSuccessors(m, s, running)); len(fit) > 0 {
			to := slices.MinFunc(fit, func(a, b shardmap.NodeID) int { return cmp.Compare(leads[a], leads[b]) })
			leads[to]++
			due = append(due, placement.HandOver{Shard: shardmap.ShardID(s.GetRecord().GetShard()), From: from, To: to})
		}
	}
	return due
}

// uncordonedSuccessors returns the voters that would serve a shard as well as its cordoned leader
// does. Without one, the leader stays (MT1).
func (c *Controller) uncordonedSuccessors(m *shardmap.Map, s *adminv1.ShardSummary, running map[shardmap.NodeID]*adminv1.NodeSummary) (fit []shardmap.NodeID) {
	leader := running[shardmap.NodeID(s.GetLeaderNode())]
	for _, space := range []string{diskspace.OK.String(), leader.GetDisk().GetSpaceLevel()} {
		fit = slices.DeleteFunc(c.successorsWith(space, s, running).Nodes[1:], func(id shardmap.NodeID) bool {
			return m.Cordoned(id) || c.hasBrokenLink(m, id)
		})
		if len(fit) > 0 {
			break
		}
	}
	return fit
}

// hasBrokenLink reports whether a node cannot reach another one that may lead.
func (c *Controller) hasBrokenLink(m *shardmap.Map, id shardmap.NodeID) bool {
	return slices.ContainsFunc(m.Nodes(), func(peer shardmap.Node) bool {
		_, broken := c.broken[placement.LinkBetween(id, peer.ID)]
		return broken && !peer.Cordoned()
	})
}

// errCordoned refuses to put a replica on a cordoned node.
func errCordoned(name string) error {
	return kverr.New(kverr.Conflict, "node %s is cordoned and cannot receive replicas: wait for its maintenance to end, or run kvctl node uncordon", name)
}

// cordonWait says what a cordon means for the plan.
func cordonWait(node shardmap.Node, reachable bool) string {
	if reachable {
		return node.Name + " is cordoned until " + formatMicros(node.CordonedUntil) + " and receives no replicas"
	}
	return node.Name + " is unreachable, and its cordon postpones the repair until " + formatMicros(node.CordonedUntil)
}

func formatMicros(micros uint64) string {
	return time.UnixMicro(int64(micros)).UTC().Format(time.RFC3339)
}
