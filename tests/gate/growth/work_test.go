package growth

import (
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// work is what one node has done.
type work struct {
	served        uint64 // keys written or read as a leader
	entries       uint64 // Raft entries proposed as a leader
	syncs         uint64 // of any file or directory
	confirmations uint64 // messages that ask a peer to confirm leadership for reads
	peerBytes     uint64 // sent to other nodes, for any purpose
	messages      uint64 // of the Raft transport, sent to other nodes
	polls         uint64 // messages that ask a peer for read indexes
	clientBytes   uint64 // in both directions
}

func (w work) minus(earlier work) work {
	return work{
		w.served - earlier.served, w.entries - earlier.entries, w.syncs - earlier.syncs,
		w.confirmations - earlier.confirmations, w.peerBytes - earlier.peerBytes,
		w.messages - earlier.messages, w.polls - earlier.polls, w.clientBytes - earlier.clientBytes,
	}
}

func (c *cluster) workOf(s *nodetest.Server) work {
	counters, meter := s.Node().Store().Counters(), &c.meters[s.Index]
	w := work{
		served: counters.WritesProposed + counters.ReadsByLeader, entries: counters.EntriesProposed,
		syncs: meter.syncs.Load(), confirmations: meter.confirmations.Load(), polls: meter.polls.Load(),
		messages:    meter.messages.Load(),
		clientBytes: c.Network.Carried(s.Index, nodetest.Outside) + c.Network.Carried(nodetest.Outside, s.Index),
	}
	if w.syncs < counters.LogSyncs {
		c.t.Fatalf("%d syncs were counted on the disk of %s, but its log alone made %d", w.syncs, s.Name, counters.LogSyncs)
	}
	for _, peer := range c.Servers {
		if peer != s {
			w.peerBytes += c.Network.Carried(s.Index, peer.Index)
		}
	}
	return w
}

// count returns the work that each running node does while f runs.
func (c *cluster) count(f func()) []work {
	servers := c.Running()
	done := make([]work, len(servers))
	for i, s := range servers {
		done[i] = c.workOf(s)
	}
	f()
	for i, s := range servers {
		done[i] = c.workOf(s).minus(done[i])
	}
	return done
}

// meters count what the nodes' own counters do not. There is one for each node index.
type meters [maxNodes]struct{ syncs, confirmations, messages, polls atomic.Uint64 }

func (m *meters) wrapDisk(node int, disk vfs.FS) vfs.FS { return countingDisk{disk, &m[node].syncs} }

func (m *meters) intercept(node int) transport.Intercept {
	return func(_ shardmap.NodeID, message *peerv1.Message, send func(*peerv1.Message)) {
		m[node].messages.Add(1)
		if len(message.GetConfirm().GetQuestions()) > 0 { // one without any only compares clocks
			m[node].confirmations.Add(1)
		}
		if message.GetPoll() != nil {
			m[node].polls.Add(1)
		}
		send(message)
	}
}

// spread is a quantity on the average node and on the node that has most of it.
type spread struct{ mean, most float64 }

func spreadOf[T any, N int | uint64](nodes []T, quantity func(T) N) (s spread) {
	for _, node := range nodes {
		q := float64(quantity(node))
		s.mean += q / float64(len(nodes))
		s.most = max(s.most, q)
	}
	return s
}

func (s spread) per(n float64) spread { return spread{s.mean / n, s.most / n} }

// imbalance is the busiest node's multiple of the mean.
func (s spread) imbalance() float64 { return s.most / s.mean }

func (s spread) String() string {
	if s.mean >= 100 {
		return fmt.Sprintf("%.0f (%.0f)", s.mean, s.most)
	}
	return fmt.Sprintf("%.3g (%.3g)", s.mean, s.most)
}
