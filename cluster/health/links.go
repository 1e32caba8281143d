package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// BrokenLink is a connection that a node wants and does not have.
type BrokenLink struct {
	Node   string  `json:"node"` // name
	NodeID string  `json:"node_id"`
	Cause  string  `json:"cause"` // empty while the first attempt is under way
	Down   float64 `json:"down_s"`
	reason adminv1.LinkReason
}

// BrokenLinks converts the links that a node reports as down.
func BrokenLinks(links []*adminv1.PeerLink, byID map[string]NodeRef) []BrokenLink {
	broken := []BrokenLink{}
	for _, l := range links {
		broken = append(broken, BrokenLink{
			Node: byID[l.GetNodeId()].Name, NodeID: l.GetNodeId(), Cause: l.GetCause(), Down: seconds(l.GetDownUs()), reason: l.GetReason(),
		})
	}
	return broken
}

// passingLink is for how many seconds a node may be without one of its connections
// before that is a problem: after a restart others need a moment to notice.
const passingLink = 3

// advice is what to do about a connection that from cannot make to a node, if the reason
// says more than that nobody is there.
func advice(reason adminv1.LinkReason, from, to string) string {
	switch reason {
	case adminv1.LinkReason_LINK_REASON_EXPIRED:
		return fmt.Sprintf("give %s a certificate that is valid now (kvctl cert renew makes one), and compare the clocks of both machines", to)
	case adminv1.LinkReason_LINK_REASON_UNKNOWN_AUTHORITY:
		return fmt.Sprintf("the file --tls-ca of %s has to hold the authority that signed the certificate of %s: "+
			"the old and the new one while authorities are exchanged; with --certs it is ca.crt", from, to)
	case adminv1.LinkReason_LINK_REASON_WRONG_NAME:
		return fmt.Sprintf("the certificate of %s has to name the host or address that its --advertise, or else --listen, gives", to)
	case adminv1.LinkReason_LINK_REASON_CERTIFICATE:
		return fmt.Sprintf("kvctl cert show FILE shows whose the certificate of %s is: it has to be a node's", to)
	case adminv1.LinkReason_LINK_REASON_NO_TLS:
		return "start all nodes with TLS, or all without; --certs-optional is for the time in which they change to it"
	case adminv1.LinkReason_LINK_REASON_NO_ANSWER:
		return fmt.Sprintf("the process of %s takes connections and says nothing: look at its log and at its machine", to)
	case adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER:
		return fmt.Sprintf("the address of %s has changed hands: start kvnode with its data directory at another address, "+
			"and take the old one out of the endpoints of clients", to)
	}
	return ""
}

// awayHint is what to do about a node that cannot be reached.
func awayHint(n Node) string {
	if hint := advice(n.reason, "the asked node", n.Label()); hint != "" {
		return hint
	}
	return "start kvnode there again, or look at its log and at the network between; kvctl local up starts nodes of this machine"
}

// linkProblems are the connections that a node cannot make to others which answer. A
// node without any works only as long as those last that the others have made to it.
func (s *Report) linkProblems(n Node) []Problem {
	var causes []adminv1.LinkReason
	to := map[adminv1.LinkReason][]string{}
	first := map[adminv1.LinkReason]string{}
	for _, l := range n.Broken {
		i := slices.IndexFunc(s.Nodes, func(m Node) bool { return m.ID == l.NodeID && m.Reachable })
		if i < 0 || n.Links > 0 && l.Down < passingLink {
			continue
		}
		if to[l.reason] == nil {
			causes, first[l.reason] = append(causes, l.reason), l.Cause
		}
		to[l.reason] = append(to[l.reason], s.Nodes[i].Label())
	}
	var all []Problem
	for _, reason := range causes {
		slices.Sort(to[reason])
		others := strings.Join(to[reason], " and ")
		p := Problem{Code: LinkDown, What: fmt.Sprintf("%s cannot connect to %s: %s", n.Label(), others, oneLine(first[reason])),
			Hint: advice(reason, n.Label(), others)}
		if first[reason] == "" {
			p.What = fmt.Sprintf("%s has not connected to %s yet", n.Label(), others)
		}
		if n.Links == 0 {
			p.Hint = strings.TrimPrefix(p.Hint+"; ", "; ") + "restart no other node before " + n.Label() + " can connect to the others"
		}
		p.Hint = cmp.Or(p.Hint, "check the network and firewall between "+n.Label()+" and "+others)
		all = append(all, p)
	}
	return all
}
