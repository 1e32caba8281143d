package health

import (
	"fmt"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// ImpairedLink is a connection that works, but is slow or lacks the gossip that belongs to it.
type ImpairedLink struct {
	Node              string  `json:"node"` // name
	NodeID            string  `json:"node_id"`
	Slow              bool    `json:"slow"`
	GossipBlocked     bool    `json:"gossip_blocked"`
	RoundTrip         float64 `json:"round_trip_s"`
	ShortestRoundTrip float64 `json:"shortest_round_trip_s"`
}

func impairedLinks(links []*adminv1.PeerLink, byID map[string]NodeRef) (impaired []ImpairedLink) {
	for _, l := range links {
		impaired = append(impaired, ImpairedLink{
			Node:              byID[l.GetNodeId()].Name,
			NodeID:            l.GetNodeId(),
			Slow:              l.GetSlow(),
			GossipBlocked:     l.GetGossipBlocked(),
			RoundTrip:         seconds(l.GetRoundTripUs()),
			ShortestRoundTrip: seconds(l.GetShortestRoundTripUs()),
		})
	}
	return impaired
}

// star is a node, and the peers with which it shares a fault.
type star struct {
	center string // its label
	peers  string // their labels
	ids    []string
	worst  ImpairedLink // the link with the longest round trip
}

// stars covers the selected links between reachable nodes. It begins with the node that has the most, so
// that a node at fault appears in one problem.
func (s *Report) stars(selected func(ImpairedLink) bool) (stars []star) {
	links := make(map[string]map[string]ImpairedLink) // by both ends
	for _, n := range s.Nodes {
		if n.Reachable {
			links[n.ID] = make(map[string]ImpairedLink)
		}
	}
	for _, n := range s.Nodes {
		for _, l := range n.Impaired {
			if selected(l) && links[n.ID] != nil && links[l.NodeID] != nil {
				links[n.ID][l.NodeID] = l
				links[l.NodeID][n.ID] = l
			}
		}
	}
	for len(links) > 0 {
		center := slices.MaxFunc(s.Nodes, func(a, b Node) int { return len(links[a.ID]) - len(links[b.ID]) })
		if len(links[center.ID]) == 0 {
			break
		}
		found := star{center: center.Label(), ids: []string{center.ID}}
		var labels []string
		for _, peer := range s.Nodes {
			l, linked := links[center.ID][peer.ID]
			if !linked {
				continue
			}
			if l.RoundTrip >= found.worst.RoundTrip {
				found.worst = l
			}
			labels = append(labels, peer.Label())
			found.ids = append(found.ids, peer.ID)
			delete(links[peer.ID], center.ID)
		}
		delete(links, center.ID)
		found.peers = nodeList(labels)
		stars = append(stars, found)
	}
	return stars
}

func (s *Report) slowLinkProblems() (all []Problem) {
	for _, found := range s.stars(func(l ImpairedLink) bool { return l.Slow }) {
		all = append(all, Problem{
			Code:  LinkSlow,
			Nodes: found.ids,
			What: fmt.Sprintf("the network from %s to %s is slow: small or large messages keep arriving late; "+
				"the round trip of a small one takes %.0f ms on average, and has taken %.1f ms at best",
				found.center, found.peers, found.worst.RoundTrip*1000, found.worst.ShortestRoundTrip*1000),
			Hint: "look for packet loss or too little bandwidth between these nodes (docs/operate/network.md#slow-links)",
		})
	}
	return all
}

// gossipProblems reports one problem, because a port is often closed on all nodes.
func (s *Report) gossipProblems() []Problem {
	stars := s.stars(func(l ImpairedLink) bool { return l.GossipBlocked })
	if len(stars) == 0 {
		return nil
	}
	p := Problem{
		Code: GossipBlocked,
		What: fmt.Sprintf("%s is connected to %s, but gossip does not pass between them", stars[0].center, stars[0].peers),
		Hint: "open the gossip port (--gossip-listen) between all nodes for both UDP and TCP, and check that they have the same gossip key",
	}
	if len(stars) > 1 {
		p.What += ", nor between further nodes"
	}
	for _, found := range stars {
		p.Nodes = append(p.Nodes, found.ids...)
	}
	slices.Sort(p.Nodes)
	p.Nodes = slices.Compact(p.Nodes)
	return []Problem{p}
}
