package status

import (
	"cmp"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/status/metrics"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// gossipTimeout is how long gossip may lack a node whose link works. Nodes rejoin within 15 s after a partition.
const gossipTimeout = 20 * time.Second

// links describes this node's links to all other members.
func (rep *Reporter) links() (links []*adminv1.PeerLink) {
	gossiping := make(map[shardmap.NodeID]bool)
	// Without UDP, gossip still lists its members, because it checks them over TCP.
	if time.Since(rep.o.GossipAnswered()) < gossipTimeout {
		for _, member := range rep.o.Members() {
			gossiping[member.ID] = true
		}
	}
	for _, l := range rep.o.Network.Links() {
		link := &adminv1.PeerLink{
			NodeId:              string(l.Node),
			Up:                  l.Up,
			Slow:                l.Slow,
			Failures:            l.Failures,
			RoundTripUs:         uint64(l.RoundTrip.Microseconds()),
			ShortestRoundTripUs: uint64(l.Shortest.Microseconds()),
			GossipBlocked:       l.Up && !gossiping[l.Node] && l.LastResponse.Sub(l.Since) >= gossipTimeout,
		}
		if !l.Up {
			link.DownUs = uint64(max(0, time.Since(l.Since).Microseconds()))
		}
		if l.Err != nil {
			link.Cause, link.Reason = l.Err.Error(), transport.ReasonOf(l.Err)
		}
		links = append(links, link)
	}
	return links
}

// flawless reports whether the summary of a node only counts a link, instead of listing it.
func flawless(l *adminv1.PeerLink) bool { return l.GetUp() && !l.GetSlow() && !l.GetGossipBlocked() }

// linkFacts labels each link with the name of its peer. A node that has lost its data returns under the
// same name, so equal names get the ID as well.
func (rep *Reporter) linkFacts(m *shardmap.Map) (facts []metrics.Link) {
	named := make(map[string]int)
	for _, node := range m.Nodes() {
		named[node.Name]++
	}
	for _, l := range rep.links() {
		id := shardmap.NodeID(l.GetNodeId())
		node, _ := m.Node(id)
		label := cmp.Or(node.Name, string(id))
		if named[node.Name] > 1 {
			label += " (" + string(id) + ")"
		}
		facts = append(facts, metrics.Link{PeerLink: l, Peer: label, Cordoned: node.CordonedUntil > uint64(rep.o.Now().UnixMicro())})
	}
	return facts
}
