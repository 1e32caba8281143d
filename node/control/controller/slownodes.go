package controller

import (
	"context"
	"maps"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/shardmap"
)

// markSlowNode updates c.slow, tells all nodes, and returns the event to record, if any. It continues
// from the newest mark that any node holds, so a change of the controller loses nothing (SL3).
func (c *Controller) markSlowNode(ctx context.Context, m *shardmap.Map, status *adminv1.ClusterStatusResponse, now time.Time) *adminv1.Event {
	var newest *adminv1.SlowMark
	var others []shardmap.Node
	held, running := false, runningMembers(m, status)
	for id, s := range running {
		mark := s.GetPace().GetMark()
		if mark.GetSequence() > newest.GetSequence() {
			newest = mark
		}
		held = held || mark.GetNodeId() != ""
		if node, _ := m.Node(id); id != c.cfg.Self.ID && s.GetPace() != nil {
			others = append(others, node)
		}
	}
	reports := paceReports(running)
	for _, node := range behindSlowLinks(m, status, reports) {
		reports[node.ID] = slownode.Report{}
		others = append(others, node)
	}
	was, next := slownode.MarkFromProto(newest), slownode.Mark{}
	if c.settings.AvoidSlowNodes {
		next = c.slowness.Next(was, reports, m.Records(), now)
	} else {
		c.slowness = slownode.Policy{}
	}
	if held || next.Node != "" {
		c.cluster.ShareSlowMark(ctx, next.Proto(newest.GetSequence()+1), others)
	}
	switch c.slow = next.Slow(); c.slow {
	case was.Slow():
		return nil
	case "":
		// Its slowness explains the leaderships that it has lost, so it need not wait for givenFor.
		maps.DeleteFunc(c.given, func(h placement.HandOver, _ time.Time) bool { return h.To == was.Node })
		return &adminv1.Event{Kind: catalog.EventNotSlow, Node: string(was.Node)}
	}
	return &adminv1.Event{Kind: catalog.EventSlow, Node: string(next.Node), Detail: string(next.Cause)}
}

// paceReports leaves out nodes whose disks hang, which give up their leaderships by themselves.
func paceReports(running map[shardmap.NodeID]*adminv1.NodeSummary) map[shardmap.NodeID]slownode.Report {
	reports := make(map[shardmap.NodeID]slownode.Report)
	for id, s := range running {
		if !s.GetDisk().GetHangs() {
			reports[id] = slownode.ReportOf(s)
		}
	}
	return reports
}

// behindSlowLinks returns the live nodes whose status has not arrived in time, and to which others have slow
// links. The word of those others is enough, or the worst networks would be the last to be marked.
func behindSlowLinks(m *shardmap.Map, status *adminv1.ClusterStatusResponse, reports map[shardmap.NodeID]slownode.Report) (nodes []shardmap.Node) {
	named := make(map[shardmap.NodeID]bool)
	for _, r := range reports {
		for _, peer := range r.SlowLinks {
			named[peer] = true
		}
	}
	for _, s := range status.GetNodes() {
		node, member := m.Node(shardmap.NodeID(s.GetNode().GetId()))
		if member && named[node.ID] && s.GetAlive() && !s.GetReachable() {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// avoidSlowNode is the part of a pass that moves leaders off the slow node.
func (c *Controller) avoidSlowNode(ctx context.Context, m *shardmap.Map, status *adminv1.ClusterStatusResponse) {
	due := c.offSlow(m, status)
	for _, h := range due {
		c.noteTransfer(h)
	}
	c.transferLeaders(ctx, due, "off a slow node")
}

// offSlow is like offCordoned, for the slow node.
func (c *Controller) offSlow(m *shardmap.Map, status *adminv1.ClusterStatusResponse) []placement.HandOver {
	if c.slow == "" || m.Cordoned(c.slow) { // enforceCordons has just made these transfers
		return nil
	}
	return c.offNodes(m, status, c.isSlow)
}

func (c *Controller) isSlow(id shardmap.NodeID) bool { return id == c.slow }

// withoutSlow drops the slow node from a shard's successors unless it is the only one, because a
// cordoned leader is about to be stopped.
func (c *Controller) withoutSlow(successors []shardmap.NodeID) []shardmap.NodeID {
	if len(successors) == 1 {
		return successors
	}
	return slices.DeleteFunc(successors, c.isSlow)
}
