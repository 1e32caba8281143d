package metrics

import (
	"math"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// Link is this node's link to another member.
type Link struct {
	*adminv1.PeerLink
	Peer     string // unique among the links
	Cordoned bool
}

func addLinks(b *catalog, from Sources) {
	s := section(b, "Links",
		"One series for each other node, which the label names. Each end of a link reports its own direction.",
		rows(from.Node, func(f NodeFacts) (all []row[Link]) {
			for _, l := range f.Links {
				all = append(all, row[Link]{labels: []string{l.Peer}, value: l})
			}
			return all
		}), "peer")
	s.gauge("ringfort_peer_link_up", "1 if the peer responds, and the link neither keeps failing nor drops large packets.",
		"kvctl cluster status names the cause.",
		func(l Link) float64 { return truth(l.GetUp()) })
	s.gauge("ringfort_peer_link_slow", "1 while many round trips to the peer take much longer than the shortest.",
		"Look for packet loss or too little bandwidth.",
		func(l Link) float64 { return truth(l.GetSlow()) })
	s.counter("ringfort_peer_link_failures_total", "Times that the link has lost its connection or fallen silent.",
		"A restart of the peer adds one. A steady rise suggests a firewall that forgets connections.",
		func(l Link) float64 { return float64(l.GetFailures()) })
	s.gauge("ringfort_peer_round_trip_seconds", "Average of the recent round trips to the peer. It is absent while the link is broken.", "",
		func(l Link) float64 {
			if !l.GetUp() {
				return math.NaN()
			}
			return float64(l.GetRoundTripUs()) / 1e6
		})
	s.gauge("ringfort_peer_cordoned", "1 while the peer is cordoned for maintenance, so that its link may be down on purpose.", "",
		func(l Link) float64 { return truth(l.Cordoned) })
}

func gossipBlocked(f NodeFacts) float64 {
	return truth(slices.ContainsFunc(f.Links, Link.GetGossipBlocked))
}
