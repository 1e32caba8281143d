package transport

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/electiontimer"
	"github.com/ringfort/ringfort/shardmap"
)

// Network carries the messages of all groups of one node. Safe for concurrent
// use.
type Network struct {
	opts          Options
	timing        atomic.Pointer[electiontimer.Timing]
	started       time.Time       // beats count from here
	ctx           context.Context // background; ends with Close
	cancel        context.CancelFunc
	workers       sync.WaitGroup
	confirm       atomic.Pointer[ConfirmFunc]
	readIndex     atomic.Pointer[ReadIndexFunc]
	poll          atomic.Pointer[PollFunc]
	entries       atomic.Pointer[EntriesFunc]
	pace          atomic.Pointer[PaceFunc]
	admit         atomic.Pointer[AdmitSnapshot]
	host          atomic.Pointer[SnapshotHost]
	snapshotSlots chan struct{} // one token for each snapshot being sent
	counts        snapshotCounts
	lowSpace      atomic.Bool
	diskDelay     atomic.Int64
	sent          atomic.Uint64
	monitor       monitor

	mu struct {
		sync.RWMutex
		closed  bool
		links   map[linkKey]*link
		kept    []*link // by node; it is replaced, but never modified
		groups  map[uint64]*Group
		retired map[member]struct{}
		heard   map[shardmap.NodeID]int // streams from nodes
	}
}

// MessagesSent is how many requests and answers were handed to streams.
func (n *Network) MessagesSent() uint64 { return n.sent.Load() }

// ClusterID is the ID of the node's cluster, or empty while it belongs to none.
func (n *Network) ClusterID() string { return n.opts.ClusterID() }

func (n *Network) countSent(batch []*peerv1.Message) { n.sent.Add(uint64(len(batch))) }

type linkKey struct {
	node shardmap.NodeID
	lane peerv1.Lane
}

// member is one replica of one group.
type member struct {
	group   uint64
	replica shardmap.ReplicaID
}

// New returns a network without groups. It opens no stream before there is
// something to send, or KeepConnected names the peers.
func New(opts Options) *Network {
	n := &Network{opts: opts.withDefaults(), started: time.Now()}
	n.SetTiming(electiontimer.Timing{Wait: n.opts.HeartbeatTimeout, Pace: n.opts.HeartbeatTimeout})
	n.snapshotSlots = make(chan struct{}, n.opts.MaxSnapshotsOut)
	n.monitor.verdict.Store(new(verdict))
	n.monitor.echoSlots = make(chan struct{}, maxEchoTests)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.mu.links = make(map[linkKey]*link)
	n.mu.groups = make(map[uint64]*Group)
	n.mu.retired = make(map[member]struct{})
	n.mu.heard = make(map[shardmap.NodeID]int)
	return n
}

// Close ends all groups and streams, fails what waits, and waits for every
// goroutine. Streams being served end with a status. It may be called twice.
func (n *Network) Close() {
	n.mu.Lock()
	n.mu.closed = true
	groups := slices.Collect(maps.Values(n.mu.groups))
	n.mu.Unlock()
	for _, g := range groups {
		_ = g.Close() // never fails
	}
	n.cancel()
	n.workers.Wait()
}

// Group registers the replica of a group that lives on this node. It is an
// error when a replica of the group is registered already, when this one was
// retired, and when the network is closed.
func (n *Network) Group(group uint64, replica shardmap.ReplicaID) (*Group, error) {
	return n.GuardedGroup(group, replica, unguarded{})
}

// GuardedGroup is Group for a replica whose log is compared with its leader's.
func (n *Network) GuardedGroup(group uint64, replica shardmap.ReplicaID, guard LogGuard) (*Group, error) {
	g := newGroup(n, group, replica)
	g.guard = guard
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.closed {
		return nil, errNetworkClosed()
	}
	if _, retired := n.mu.retired[member{group, replica}]; retired {
		return nil, kverr.New(kverr.Conflict, "replica %d of group %d is retired", replica, group)
	}
	if other, ok := n.mu.groups[group]; ok {
		return nil, kverr.New(kverr.Conflict, "group %d already has replica %d on this node; cannot add replica %d",
			group, other.replica, replica)
	}
	n.mu.groups[group] = g
	n.workers.Go(g.returnAnswers)
	return g, nil
}

// Retire refuses messages for a replica, and its registration, as long as this
// Network lives. A Group that is registered stays so until it is closed.
func (n *Network) Retire(group uint64, replica shardmap.ReplicaID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.retired[member{group, replica}] = struct{}{}
}

func (n *Network) unregister(g *Group) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.groups[g.id] == g {
		delete(n.mu.groups, g.id)
	}
}

// receiver is the group that a message for this replica goes to, or nil.
func (n *Network) receiver(group uint64, replica shardmap.ReplicaID) *Group {
	n.mu.RLock()
	defer n.mu.RUnlock()
	g := n.mu.groups[group]
	if g == nil || g.replica != replica {
		return nil
	}
	if _, retired := n.mu.retired[member{group, replica}]; retired {
		return nil
	}
	return g
}

// link is the lane to a node, started when it is first asked for.
func (n *Network) link(node shardmap.NodeID, lane peerv1.Lane) (*link, error) {
	key := linkKey{node, lane}
	n.mu.RLock()
	l := n.mu.links[key]
	n.mu.RUnlock()
	if l != nil {
		return l, nil
	}
	if node == n.opts.Self {
		return nil, errSelf(node)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if l := n.mu.links[key]; l != nil {
		return l, nil
	}
	if n.mu.closed {
		return nil, errNetworkClosed()
	}
	l = newLink(n, node, lane)
	n.mu.links[key] = l
	n.workers.Go(l.run)
	return l, nil
}

// begin admits a stream to be served; the caller owes workers.Done.
func (n *Network) begin() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if n.mu.closed {
		return false
	}
	n.workers.Add(1)
	return true
}

// Stats are running totals since New, and what goes on now.
type Stats struct {
	SnapshotsSending, SnapshotsReceiving     int64  // now; those that wait for their turn included
	SnapshotsSent, SnapshotsReceived         uint64 // installed by the receiver's raft, or of no use to it any more
	SnapshotBytesSent, SnapshotBytesReceived uint64 // of failed transfers too
	SnapshotBytesResumed                     uint64 // that this node had already when a transfer was resumed
	SnapshotSendsFailed                      uint64 // refused and superseded ones included
	SnapshotReceivesFailed                   uint64 // admitted, and then not known to be installed
	SnapshotOffersRefused                    uint64 // by this node
}

type snapshotCounts struct {
	sending, receiving          atomic.Int64
	sent, received              atomic.Uint64
	bytesSent, bytesReceived    atomic.Uint64
	bytesResumed                atomic.Uint64
	sendsFailed, receivesFailed atomic.Uint64
	refused                     atomic.Uint64
}

// Stats are the figures now.
func (n *Network) Stats() Stats {
	c := &n.counts
	return Stats{
		SnapshotsSending: c.sending.Load(), SnapshotsReceiving: c.receiving.Load(),
		SnapshotsSent: c.sent.Load(), SnapshotsReceived: c.received.Load(),
		SnapshotBytesSent: c.bytesSent.Load(), SnapshotBytesReceived: c.bytesReceived.Load(),
		SnapshotSendsFailed: c.sendsFailed.Load(), SnapshotReceivesFailed: c.receivesFailed.Load(),
		SnapshotOffersRefused: c.refused.Load(), SnapshotBytesResumed: c.bytesResumed.Load(),
	}
}
