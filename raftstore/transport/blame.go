package transport

import (
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/linkhealth"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds out whether this node is the one at fault when links are broken (LH6).

const (
	// blamedAfter outlasts the time that a peer needs to reconnect after a restart or a partition.
	blamedAfter = 4 * time.Second
	// surveyPause is the least time between two echo tests of all links.
	surveyPause = time.Minute
)

// verdict is what the latest tick has concluded from all links together.
type verdict struct{ blames, blamedBy []shardmap.NodeID }

// BlamedBy returns the peers that say that they cannot reach this node, if most of its links are broken in
// one direction or the other. The result must not be modified.
func (n *Network) BlamedBy() []shardmap.NodeID { return n.monitor.verdict.Load().blamedBy }

// witnesses computes BlamedBy. A single link does not count, since the peer may be at fault itself.
func witnesses(now time.Time, links []Link) (peers []shardmap.NodeID) {
	faulty := 0
	for _, l := range links {
		if l.blamed(now) {
			peers = append(peers, l.Node)
		}
		if l.blamed(now) || !l.Up && now.Sub(l.Since) >= blamedAfter {
			faulty++
		}
	}
	if faulty < 2 || 2*faulty <= len(links) {
		return nil
	}
	return peers
}

// whomToBlame returns the peers behind broken links, unless this node has trouble with most of its peers.
// That keeps the nodes of a bad network from all blaming each other.
func whomToBlame(links []Link) (peers []shardmap.NodeID) {
	faulty := 0
	for _, l := range links {
		if !l.Up {
			peers = append(peers, l.Node)
		}
		if !l.Up || !l.BlamedSince.IsZero() {
			faulty++
		}
	}
	if 2*faulty > len(links) {
		return nil
	}
	return peers
}

// canvass pings all links while two peers blame this node. Most links of a large cluster are idle, so
// it would take minutes to hear from a majority.
func (n *Network) canvass(now time.Time, links []Link) {
	blaming := 0
	for _, l := range links {
		if !l.BlamedSince.IsZero() {
			blaming++
		}
	}
	if blaming < 2 {
		return
	}
	for _, l := range n.keptLinks() {
		l.health.AskForFeedback(now)
	}
}

// survey tests all links once two of them suggest that this node drops large packets. Most links of a
// large cluster carry none, and would outvote the few that do.
func (n *Network) survey(now time.Time, links []Link) {
	signs := 0
	for _, l := range links {
		if l.blamed(now) || errors.Is(l.Err, linkhealth.ErrLargePackets) {
			signs++
		}
	}
	if signs < 2 || now.Sub(n.monitor.surveyed) < surveyPause {
		return
	}
	n.monitor.surveyed = now
	for _, l := range n.keptLinks() {
		l.health.Doubt()
	}
}

func (l Link) blamed(now time.Time) bool {
	return !l.BlamedSince.IsZero() && now.Sub(l.BlamedSince) >= blamedAfter
}
