package health

import (
	"fmt"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// BrokenLink is a connection that a node wants and does not have.
type BrokenLink struct {
	Node   string  `json:"node"` // name
	NodeID string  `json:"node_id"`
	Cause  string  `json:"cause"` // empty while the first attempt is under way
	Down   float64 `json:"down_s"`
	reason adminv1.LinkReason

	requestFailed bool
}

// BrokenLinks converts the links that a node reports as down.
func BrokenLinks(links []*adminv1.PeerLink, byID map[string]NodeRef) []BrokenLink {
	broken := []BrokenLink{}
	for _, l := range links {
		broken = append(broken, BrokenLink{
			Node: byID[l.GetNodeId()].Name, NodeID: l.GetNodeId(), Cause: l.GetCause(), Down: seconds(l.GetDownUs()), reason: l.GetReason(),
			requestFailed: l.GetRequestFailed(),
		})
	}
	return broken
}

// unreliable describes broken links that connect, and so are no partition.
const unreliable = "the network from %s to %s is unreliable"

func (l BrokenLink) connects() bool {
	return l.reason == adminv1.LinkReason_LINK_REASON_UNSTABLE || l.reason == adminv1.LinkReason_LINK_REASON_LARGE_PACKETS
}

// passingLink is for how many seconds a node may be without one of its connections
// before that is a problem: after a restart others need a moment to notice.
const passingLink = 3

// advice is what to do about a connection that from cannot make to a node, if the reason
// says more than that nobody is there.
func advice(reason adminv1.LinkReason, from, to string) string {
	switch reason {
	case adminv1.LinkReason_LINK_REASON_EXPIRED:
		return fmt.Sprintf("install a valid certificate on %s (kvctl cert renew issues one), and compare the clocks of both machines", to)
	case adminv1.LinkReason_LINK_REASON_UNKNOWN_AUTHORITY:
		return fmt.Sprintf("the CA file of %s (--tls-ca, or ca.crt with --certs) must contain the CA that signed the certificate of %s; "+
			"during a CA rotation it needs both the old and the new CA", from, to)
	case adminv1.LinkReason_LINK_REASON_WRONG_NAME:
		return fmt.Sprintf("the certificate of %s must include the host name or address in its --advertise, or in --listen if that is not set", to)
	case adminv1.LinkReason_LINK_REASON_CERTIFICATE:
		return fmt.Sprintf("%s must use a node certificate; kvctl cert show FILE shows the holder of a certificate", to)
	case adminv1.LinkReason_LINK_REASON_NO_TLS:
		return "enable TLS on all nodes or on none; use --certs-optional while migrating to TLS"
	case adminv1.LinkReason_LINK_REASON_NO_ANSWER:
		return fmt.Sprintf("%s accepts connections but does not respond: check its log and its machine", to)
	case adminv1.LinkReason_LINK_REASON_UNSTABLE:
		return fmt.Sprintf("look for packet loss, a flapping interface, a wrong MTU or a firewall that drops connections between %s and %s", from, to)
	case adminv1.LinkReason_LINK_REASON_LARGE_PACKETS:
		return fmt.Sprintf("check the MTU, the packet loss and the bandwidth between %s and %s (docs/operate/network.md#large-packets-are-lost)", from, to)
	case adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER:
		return fmt.Sprintf("a different node now uses the address of %s: start kvnode with the original data directory at another address, "+
			"and remove the old address from client endpoints", to)
	}
	return ""
}

// awayHint is what to do about a node that cannot be reached.
func (s *Report) awayHint(n Node) string {
	hint := advice(n.reason, "the queried node", n.Label())
	switch {
	case s.blocked(n):
		return fmt.Sprintf("gossip still hears %s, so it may be running: check that the firewall admits the other nodes to %s, and check the MTU",
			n.Label(), n.Address)
	case hint != "":
		return hint
	case n.Cordoned():
		return n.maintenanceHint()
	case n.draining:
		return n.leavingHint() + "; to keep it instead, restart kvnode there and run kvctl node drain --cancel " + n.argument()
	case slices.ContainsFunc(s.Nodes, s.mayHoldLostWrites): // kvctl local up would start those nodes too.
		return "restart kvnode on " + n.Label() + ", or check its log and the network"
	}
	return "restart kvnode on the unreachable node, or check its log and the network; for a local cluster, run kvctl local up"
}

// leavingHint is for an unreachable node that is draining, which is how kvctl node replace marks it.
func (n Node) leavingHint() string {
	return n.Label() + " is being replaced or drained: kvctl cluster plan shows the moves of its replicas, and kvctl node replace " +
		n.argument() + " waits for them and removes the node"
}

// blocked reports whether an unreachable node has gone on gossiping for longer than a dead one seems to.
func (s *Report) blocked(n Node) bool {
	if !n.Alive || linkAdvice(n.reason, "", "") != "" {
		return false
	}
	gossipNotices := 10.0 // seconds
	if n.refused {
		gossipNotices = 60 // a process that has ended is far more likely than a firewall that rejects
	}
	lasts := func(l BrokenLink) bool { return l.NodeID == n.ID && l.Down >= gossipNotices }
	return slices.ContainsFunc(s.Nodes, func(peer Node) bool { return slices.ContainsFunc(peer.Broken, lasts) })
}

// mayBeGivenUp reports whether an unreachable node is a member of no shard. The status cannot tell a
// node that a recovery has given up from one that was drained or never had a replica.
func (s *Report) mayBeGivenUp(n Node) bool {
	if n.Reachable || len(s.Shards) == 0 || s.heirOf(n) != "" {
		return false
	}
	return !slices.ContainsFunc(s.Shards, func(shard Shard) bool {
		return slices.ContainsFunc(shard.Replicas, func(r Replica) bool { return r.NodeID == n.ID })
	})
}
