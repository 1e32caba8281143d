package readindex

import (
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
)

type fixedReplica struct{ standing Standing }

func (r *fixedReplica) Standing() (Standing, bool) { return r.standing, true }

// replicaAmong is a replica on node "a". Each letter is the node of a voter, or of a learner.
func replicaAmong(voters, learners string) *fixedReplica {
	r := &fixedReplica{Standing{Shard: 2, Term: 3, Configuration: 7, Leader: "b"}}
	for i, node := range voters + learners {
		m := shardmap.Replica{ID: shardmap.ReplicaID(i + 1), Node: shardmap.NodeID(node), Role: shardmap.Voter}
		if i >= len(voters) {
			m.Role = shardmap.Learner
		}
		r.standing.Members = append(r.standing.Members, m)
	}
	return r
}

func leaderAt(index, configuration uint64) *peerv1.PollResult {
	return &peerv1.PollResult{SameTerm: []bool{true}, Led: []uint32{0}, Indexes: []uint64{index}, Configurations: []uint64{configuration}, ShardTimeUs: []uint64{1}, ClockUs: []uint64{1}}
}

func TestR5_APollNeedsTheLeaderAndAMajorityOfItsVoters(t *testing.T) {
	type answers map[shardmap.NodeID]*peerv1.PollResult
	leader, yes, no := leaderAt(9, 7), &peerv1.PollResult{SameTerm: []bool{true}}, &peerv1.PollResult{SameTerm: []bool{false}}
	for _, tc := range []struct {
		name, voters, learners string
		answers                answers
		want                   uint64
	}{
		{"a follower and the leader of three", "abc", "", answers{"b": leader}, 9},
		{"a majority without the leader", "abc", "", answers{"b": yes, "c": yes}, 0},
		{"a leader with other voters", "abc", "", answers{"b": leaderAt(9, 8), "c": yes}, 0},
		{"a learner and the leader", "bcd", "a", answers{"b": leader, "c": no}, 0},
		{"a learner and a majority", "bcd", "a", answers{"b": leader, "c": yes}, 9},
		{"two of four and a learner", "abcd", "e", answers{"b": leader, "e": yes}, 0},
		{"two of five", "abcde", "", answers{"b": leader, "c": no}, 0},
		{"three of five", "abcde", "", answers{"b": leader, "e": yes}, 9},
		{"peers that refuse polls", "abc", "", nil, 0},
	} {
		polls := NewPolls("a", func(node shardmap.NodeID, _ *peerv1.Poll, _ time.Duration, done func(*peerv1.PollResult, error)) {
			done(tc.answers[node], nil)
		}, clock.NewVirtual())
		proofs, err := polls.Prove(t.Context(), []Replica{replicaAmong(tc.voters, tc.learners)})
		if err != nil || proofs[0].Index != tc.want {
			t.Errorf("%s: %+v, %v; want index %d", tc.name, proofs, err, tc.want)
		}
	}
}

func TestR3_CallersShareOnlyAPollThatBeginsAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent, indexes := make(chan func(*peerv1.PollResult, error), 10), make(chan uint64, 10)
		polls := NewPolls("a", func(_ shardmap.NodeID, _ *peerv1.Poll, _ time.Duration, done func(*peerv1.PollResult, error)) {
			sent <- done
		}, clock.NewVirtual())
		replicas := []Replica{replicaAmong("ab", "")}
		for range 4 {
			go func() {
				proofs, _ := polls.Prove(t.Context(), replicas)
				indexes <- proofs[0].Index
			}()
			synctest.Wait()
		}
		for _, poll := range []struct{ index, callers int }{{10, 1}, {11, 3}} {
			if len(sent) != 1 {
				t.Fatalf("%d polls are unanswered, want 1", len(sent))
			}
			(<-sent)(leaderAt(uint64(poll.index), 7), nil)
			synctest.Wait()
			if len(indexes) != poll.callers {
				t.Fatalf("%d callers were released, want %d", len(indexes), poll.callers)
			}
			for range poll.callers {
				if got := <-indexes; got != uint64(poll.index) {
					t.Errorf("index %d, want %d", got, poll.index)
				}
			}
		}
	})
}
