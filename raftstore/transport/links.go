package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/connectivity"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/linkhealth"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// Link is how a node's own connection to another one is.
type Link struct {
	Node shardmap.NodeID
	linkhealth.Health
}

// KeepConnected keeps the control streams to these nodes, and to no others, open whether
// or not there is something to send. A node that cannot reach the others still works as
// long as they have streams to it, and fails when they restart: so its own streams are
// tried before they are needed.
func (n *Network) KeepConnected(nodes []shardmap.NodeID) {
	for _, node := range nodes {
		if node != n.opts.Self {
			_, _ = n.link(node, peerv1.Lane_LANE_CONTROL) // it fails only when the network is closed
		}
	}
	var kept []*link
	for _, l := range n.allLinks() {
		keep := l.lane == peerv1.Lane_LANE_CONTROL && slices.Contains(nodes, l.node)
		if l.keepOpen.Swap(keep) != keep {
			wake.Up(l.wanted)
		}
		if keep {
			kept = append(kept, l)
		}
	}
	slices.SortFunc(kept, func(a, b *link) int { return cmp.Compare(a.node, b.node) })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.kept = kept
}

// ForgetNodes ends the links to the nodes that are gone, as if their streams broke. A later message starts
// a new link. gone is called under a lock, and must be false for the nodes that KeepConnected is given next.
func (n *Network) ForgetNodes(gone func(shardmap.NodeID) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for key, l := range n.mu.links {
		if gone(key.node) {
			delete(n.mu.links, key)
			l.end()
		}
	}
}

// Links are the streams that KeepConnected asks for, by node.
func (n *Network) Links() []Link {
	var links []Link
	for _, l := range n.keptLinks() {
		links = append(links, l.status())
	}
	return links
}

// Health returns the verdict on the link to a node. It is the zero value if there has never been one.
func (n *Network) Health(node shardmap.NodeID) linkhealth.Health {
	n.mu.RLock()
	l := n.mu.links[linkKey{node, peerv1.Lane_LANE_CONTROL}]
	n.mu.RUnlock()
	if l == nil {
		return linkhealth.Health{}
	}
	return l.health.Health(time.Now())
}

// Impaired reports whether the link to a node is known to be broken or slow.
func (n *Network) Impaired(node shardmap.NodeID) bool {
	h := n.Health(node)
	return h.Err != nil || h.Slow
}

func (n *Network) keptLinks() []*link {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.mu.kept
}

func (n *Network) allLinks() []*link {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return slices.Collect(maps.Values(n.mu.links))
}

func (l *link) status() Link {
	seen := Link{Node: l.node, Health: l.health.Health(time.Now())}
	unreliable := errors.Is(seen.Err, linkhealth.ErrUnstable) || errors.Is(seen.Err, linkhealth.ErrLargePackets)
	if !seen.Up && !unreliable {
		seen.Err = cmp.Or(l.net.failure(l.node), seen.Err)
	}
	return seen
}

// failure is why no connection to a node could be made, as far as the owner knows.
func (n *Network) failure(node shardmap.NodeID) error {
	if n.opts.Failure == nil {
		return nil
	}
	return n.opts.Failure(node)
}

// hears notes a stream from a node, until it has ended.
func (n *Network) hears(node shardmap.NodeID, address string) (ended func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.heard[node]++
	n.opts.Heard(node, address)
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.mu.heard[node]--; n.mu.heard[node] == 0 {
			delete(n.mu.heard, node)
			n.opts.Heard(node, "")
		}
	}
}

// Hears reports whether a node has a stream to this one.
func (n *Network) Hears(node shardmap.NodeID) bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.mu.heard[node] > 0
}

// peerConnected notes that a node has opened a stream to this one: it is up, so links
// to it that wait after failed attempts try at once.
func (n *Network) peerConnected(node shardmap.NodeID) {
	for _, l := range n.allLinks() {
		if l.node == node {
			l.wake()
		}
	}
}

// wake ends the backoff of the link and of its connection.
func (l *link) wake() {
	l.mu.Lock()
	conn, up := l.mu.conn, l.mu.state == linkUp
	l.mu.Unlock()
	if up {
		return
	}
	wake.Up(l.woken)
	if conn != nil && conn.GetState() == connectivity.TransientFailure { // as in peers.Pool
		conn.ResetConnectBackoff()
	}
}

// linkWarningInterval is how often the log repeats why a peer cannot be reached.
const linkWarningInterval = time.Minute

// linkWarning decides when a link that is down is logged: when it goes down, when the
// reason changes, and once a minute while it lasts. Texts of errors do not tell whether
// the reason is the same: they differ in ports and times.
type linkWarning struct {
	reason adminv1.LinkReason
	last   time.Time // zero while the link is up
}

func (c *linkWarning) due(err error, now time.Time) bool {
	reason := ReasonOf(err)
	if !c.last.IsZero() && reason == c.reason && now.Sub(c.last) < linkWarningInterval {
		return false
	}
	c.reason, c.last = reason, now
	return true
}

// ReasonOf classifies why two nodes cannot connect, by the types in the error's chain:
// each reason has another remedy.
func ReasonOf(err error) adminv1.LinkReason {
	var (
		invalid   x509.CertificateInvalidError
		authority x509.UnknownAuthorityError
		name      x509.HostnameError
		refused   *tls.CertificateVerificationError
		noTLS     tls.RecordHeaderError
		network   *net.OpError
		lookup    *net.DNSError
	)
	switch {
	case errors.Is(err, linkhealth.ErrUnstable):
		return adminv1.LinkReason_LINK_REASON_UNSTABLE
	case errors.Is(err, linkhealth.ErrLargePackets):
		return adminv1.LinkReason_LINK_REASON_LARGE_PACKETS
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return adminv1.LinkReason_LINK_REASON_EXPIRED
	case errors.As(err, &authority):
		return adminv1.LinkReason_LINK_REASON_UNKNOWN_AUTHORITY
	case errors.As(err, &name):
		return adminv1.LinkReason_LINK_REASON_WRONG_NAME
	case errors.As(err, &refused):
		return adminv1.LinkReason_LINK_REASON_CERTIFICATE
	case errors.As(err, &noTLS):
		return adminv1.LinkReason_LINK_REASON_NO_TLS
	case errors.Is(err, kverr.WrongCluster), errors.Is(err, kverr.NotInitialized):
		return adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER
	case errors.As(err, &lookup), errors.As(err, &network) && network.Op == "dial":
		return adminv1.LinkReason_LINK_REASON_UNREACHABLE
	case errors.Is(err, errNoAnswer), errors.Is(err, linkhealth.ErrSilent), errors.Is(err, context.DeadlineExceeded):
		return adminv1.LinkReason_LINK_REASON_NO_ANSWER
	case errors.As(err, &network):
		return adminv1.LinkReason_LINK_REASON_UNREACHABLE
	}
	return adminv1.LinkReason_LINK_REASON_UNSPECIFIED
}

// errNoAnswer marks a stream that was not open in time, for no reason that is known.
var errNoAnswer = kverr.New(kverr.Unavailable, "the node did not respond within %s", openTimeout)

// errDeparted is the cause for the calls of a link that ForgetNodes has ended.
var errDeparted = errors.New("it has left the cluster")
