package gossip

import (
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/ringfort/ringfort/shardmap"
)

// simulated is a member without a network. If it is released, it treats reports as release c907879
// does: it relays each one that is news, and reads them with the same code.
type simulated struct {
	*delegate
	id       shardmap.NodeID
	released bool
	pending  [][]byte // of a released member, one per transmission
}

func simulate(n int, released func(i int) bool) []*simulated {
	ids, members := make([]shardmap.NodeID, n), make([]*simulated, n)
	for i := range ids {
		ids[i] = nodeID(i)
	}
	for i, id := range ids {
		table := newMemberTable("c")
		for _, other := range ids {
			table.put(string(other), Member{Node: shardmap.Node{ID: other}})
		}
		members[i] = &simulated{id: id, released: released(i), delegate: &delegate{
			members: table, self: func() meta { return meta{node: id} }, logger: slog.New(slog.DiscardHandler),
			queue: &memberlist.TransmitLimitedQueue{NumNodes: table.size, RetransmitMult: memberlist.DefaultLANConfig().RetransmitMult},
		}}
	}
	return members
}

func retransmissions(n int) int {
	return memberlist.DefaultLANConfig().RetransmitMult * int(math.Ceil(math.Log10(float64(n+1))))
}

func (s *simulated) receive(t *testing.T, message []byte) {
	if !s.released {
		s.NotifyMsg(message)
		return
	}
	reports, err := decodeReports(message)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range reports {
		if r.epoch > s.members.report(r.node).epoch {
			s.members.learn(r)
			for range retransmissions(s.members.size()) {
				s.pending = append(s.pending, encodeReports(r))
			}
		}
	}
}

func (s *simulated) nextPacket() (messages [][]byte) {
	if !s.released {
		return s.GetBroadcasts(2, 1400)
	}
	if len(s.pending) > 0 {
		messages, s.pending = s.pending[:1], s.pending[1:]
	}
	return messages
}

// spread gives the first member a new epoch and gossips until all are silent. A member that hears of
// the epoch fetches the map before its next round. It returns the transmissions of the members that are
// not released, and how often the busiest holder was asked.
func spread(t *testing.T, members []*simulated, epoch uint64) (sent, mostFetches int) {
	rng, fetches := rand.New(rand.NewPCG(1, 2)), make(map[shardmap.NodeID]int)
	holds := func(id shardmap.NodeID) bool { return fetches[id] > 0 }
	adopt := func(s *simulated) {
		fetches[s.id] = 1
		s.receive(t, encodeReports(epochReport{node: s.id, epoch: epoch}))
	}
	adopt(members[0])
	for busy := true; busy; {
		busy = false
		for _, s := range members {
			if best := s.members.highest(s.id); best.epoch == epoch && !holds(s.id) {
				if !holds(best.node) {
					t.Fatalf("%s was named as a holder, but does not have the map", best.node)
				}
				fetches[best.node]++
				mostFetches = max(mostFetches, fetches[best.node]-1)
				adopt(s)
			}
			for range memberlist.DefaultLANConfig().GossipNodes {
				to := members[rng.IntN(len(members))]
				for _, message := range s.nextPacket() {
					if busy = true; !s.released {
						sent++
					}
					to.receive(t, message)
				}
			}
		}
	}
	if len(fetches) != len(members) {
		t.Errorf("%d of %d members have the map", len(fetches), len(members))
	}
	return sent, mostFetches
}

func TestG_EPOCHEachNodeBroadcastsAnEpochOnce(t *testing.T) {
	for _, n := range []int{30, 300} {
		members := simulate(n, func(int) bool { return false })
		for epoch := uint64(1); epoch <= 2; epoch++ {
			sent, fetches := spread(t, members, epoch)
			if want := n * retransmissions(n); sent != want || fetches > retransmissions(n) {
				t.Errorf("%d nodes: %d transmissions, want %d, and %d nodes fetched the map from the same one", n, sent, want, fetches)
			}
		}
		if state := members[1].LocalState(false); len(state) != 1+reportBytes {
			t.Errorf("%d nodes: the exchanged state has %d bytes", n, len(state))
		}
	}
}

func TestG_EPOCHEpochsSpreadAmongReleasedNodes(t *testing.T) {
	const n = 30
	for first := range 2 {
		t.Run(fmt.Sprint("first is released=", first == 0), func(t *testing.T) {
			members := simulate(n, func(i int) bool { return i%2 == first })
			if sent, _ := spread(t, members, 7); sent != n/2*retransmissions(n) {
				t.Errorf("the new nodes made %d transmissions", sent)
			}
		})
	}
}

func TestAnEpochOfADeadNodeHidesNoOther(t *testing.T) {
	s := simulate(3, func(int) bool { return false })[0]
	s.learn(epochReport{node: nodeID(1), epoch: 9})
	s.members.remove(string(nodeID(1)))
	if !s.members.learn(epochReport{node: nodeID(2), epoch: 8}) {
		t.Error("the highest epoch of a live node would not be passed on")
	}
}
