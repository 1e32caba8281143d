package groups

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

func TestR1_ALeaderComparesItsLatestVotersWithTheAppliedOnes(t *testing.T) {
	three, four := storetest.Record(2, storetest.LowerHalf, 1, 2, 3), storetest.Record(2, storetest.LowerHalf, 1, 2, 3, 4)
	withLearner := transport.ConfigurationOf(four)
	withLearner.Servers[3].Suffrage = raft.Nonvoter
	if !role.SameVoters(transport.ConfigurationOf(three), three.Replicas) || !role.SameVoters(withLearner, three.Replicas) {
		t.Error("the same voters were taken for others")
	}
	if role.SameVoters(transport.ConfigurationOf(four), three.Replicas) || role.SameVoters(transport.ConfigurationOf(three), four.Replicas) {
		t.Error("an added or removed voter went unnoticed")
	}
}

func server(n int, suffrage raft.ServerSuffrage) raft.Server {
	id := transport.ServerID(storetest.NodeID(n), shardmap.ReplicaID(n))
	return raft.Server{ID: id, Address: raft.ServerAddress(id), Suffrage: suffrage}
}

// With four voters, a leader that has appended its own removal is not one of
// them: itself and one old voter once looked like a majority.
func TestR1_MajorityIsOfTheLatestVoters(t *testing.T) {
	self := server(1, raft.Voter)
	cases := []struct {
		name    string
		servers []raft.Server
		need    int // yeses from others
	}{
		{"three voters", []raft.Server{self, server(2, raft.Voter), server(3, raft.Voter)}, 1},
		{"four voters", []raft.Server{self, server(2, raft.Voter), server(3, raft.Voter), server(4, raft.Voter)}, 2},
		{"removed leader of three", []raft.Server{server(2, raft.Voter), server(3, raft.Voter), server(4, raft.Voter)}, 2},
		{"removed leader of four", []raft.Server{server(2, raft.Voter), server(3, raft.Voter), server(4, raft.Voter),
			server(5, raft.Voter)}, 3},
		{"demoted leader", []raft.Server{server(1, raft.Nonvoter), server(2, raft.Voter), server(3, raft.Voter)}, 2},
		{"learners do not count", []raft.Server{self, server(2, raft.Voter), server(3, raft.Voter),
			server(4, raft.Nonvoter)}, 1},
		{"single voter", []raft.Server{self}, 0},
	}
	for _, c := range cases {
		set, err := role.VotersOf(raft.Configuration{Servers: c.servers}, self.ID)
		if err != nil {
			t.Fatal(err)
		}
		for yes := range 5 {
			if got := confirmedBy(t, set, yes); got != (yes >= c.need) {
				t.Errorf("%s: confirmed by %d other voters: %t; it needs %d", c.name, yes, got, c.need)
			}
		}
	}
}

// confirmedBy reports whether a round ends well in which so many other voters say yes.
func confirmedBy(t *testing.T, set role.VoterSet, yes int) (confirmed bool) {
	synctest.Test(t, func(t *testing.T) {
		rounds := readindex.New(func(_ shardmap.NodeID, qs []*peerv1.TermQuestion, _ time.Duration, done func(transport.Confirmation, error)) {
			yes--
			done(transport.Confirmation{Same: []bool{yes >= 0}}, nil)
		}, clock.NewVirtual())
		defer rounds.Close()
		g := &onlyGroup{set: set, outcome: make(chan bool, 1)}
		rounds.Enqueue(g)
		confirmed = <-g.outcome
	})
	return confirmed
}

// onlyGroup is a group with readers for one round.
type onlyGroup struct {
	set     role.VoterSet
	outcome chan bool
}

func (g *onlyGroup) BeginRound(bool) (readindex.Member, bool) { return g.set.Member(2, 7, g), true }

func (g *onlyGroup) HasReaders() bool { return false }

func (g *onlyGroup) Confirmed() bool { g.outcome <- true; return true }

func (g *onlyGroup) Lost() { g.outcome <- false }
