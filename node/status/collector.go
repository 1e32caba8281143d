package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/platform"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Collector describes the cluster as this node sees it.
type Collector struct {
	Self    shardmap.Node
	Dir     *identity.Dir
	Maps    *maps.Holder
	Pool    *peers.Pool
	Members func() []gossip.Member             // the live nodes
	Own     func() *adminv1.NodeStatusResponse // the status of this node
}

// ClusterStatus implements adminv1.AdminServer.
func (c *Collector) ClusterStatus(ctx context.Context, _ *adminv1.ClusterStatusRequest,
) (*adminv1.ClusterStatusResponse, error) {
	ctx, cancel := views.WithReserve(ctx)
	defer cancel()
	return c.Status(ctx), nil
}

// Status asks all nodes known, by registry or gossip, and merges what they
// say with this node's map.
func (c *Collector) Status(ctx context.Context) *adminv1.ClusterStatusResponse {
	m := c.Maps.Map()
	alive := make(map[shardmap.NodeID]bool)
	nodes := slices.Clone(m.Nodes())
	for _, member := range c.Members() {
		alive[member.ID] = true
		if _, registered := m.Node(member.ID); !registered {
			nodes = append(nodes, member.Node)
		}
	}
	isSelf := func(k shardmap.Node) bool { return k.ID == c.Self.ID }
	if !slices.ContainsFunc(nodes, isSelf) {
		nodes = append(nodes, c.Self)
	}
	slices.SortFunc(nodes, func(a, b shardmap.Node) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	answers := c.Poll(ctx, nodes)
	own := answers[slices.IndexFunc(nodes, isSelf)].GetCertificate()
	resp := combineAnswers(m, nodes, alive, answers, own)
	resp.ClusterId = c.Dir.ClusterID()
	return resp
}

// Poll returns the nodes' own views in order.
func (c *Collector) Poll(ctx context.Context, nodes []shardmap.Node) []peers.Status {
	return fanout.Map(fanout.Bounded, nodes, func(node shardmap.Node) peers.Status { return c.askNode(ctx, node.ID) })
}

// askNode asks a node about itself.
func (c *Collector) askNode(ctx context.Context, id shardmap.NodeID) peers.Status {
	if id == c.Self.ID {
		return peers.Status{NodeStatusResponse: c.Own()}
	}
	answer, err := c.Pool.Admin(id, peers.StatusTimeout, wire.Unsent).NodeStatus(ctx, &adminv1.NodeStatusRequest{Brief: true})
	if err != nil {
		err = cmp.Or(c.Pool.Failure(id), err)
		v := peers.Status{Problem: err.Error(), Reason: transport.ReasonOf(err), Refused: platform.IsRefused(err)}
		if v.Reason == adminv1.LinkReason_LINK_REASON_NO_ANSWER {
			v.Problem = "no response within " + peers.StatusTimeout.String()
		}
		return v
	}
	other, cluster := shardmap.NodeID(answer.GetNode().GetId()), answer.GetClusterId()
	switch {
	case other == id:
		return peers.Status{NodeStatusResponse: answer}
	case cluster == "":
		return peers.Status{Reason: adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER,
			Problem: fmt.Sprintf("its address is now used by node %s, which has not joined a cluster", other.Short())}
	case cluster != c.Dir.ClusterID():
		return peers.Status{Reason: adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER,
			Problem: fmt.Sprintf("its address is now used by node %s of another cluster, %s", other.Short(), cluster)}
	}
	return peers.Status{Reason: adminv1.LinkReason_LINK_REASON_OTHER_NODE,
		Problem: fmt.Sprintf("its address is now used by node %s", other.Short())}
}
