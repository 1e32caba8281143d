package transport

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// countingGuard accepts every probe and counts them.
type countingGuard struct {
	unguarded
	checked atomic.Int64
}

func (*countingGuard) Probe(...uint64) *peerv1.Probe { return new(peerv1.Probe) }

func (c *countingGuard) CheckProbe(*peerv1.Probe, *raft.AppendEntriesRequest) error {
	c.checked.Add(1)
	return nil
}

type oneRun struct{ unguarded }

func (oneRun) For(shardmap.NodeID) *peerv1.Generations {
	return &peerv1.Generations{Own: &peerv1.Generation{Run: 1}}
}

func TestL7_AFollowerThatWasReplacedIsProbedAgain(t *testing.T) {
	for name, idle := range map[string]bool{"idle leader": true, "busy leader": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLAN(t, 2, func(_ int, x *testNode) { x.opts.Generations = oneRun{} })
				defer l.close()
				start := func(x *testNode) (*Group, *countingGuard) {
					guard := new(countingGuard)
					g, err := x.net.GuardedGroup(testGroup, x.replica(), guard)
					if err != nil {
						t.Fatal(err)
					}
					go answerAll(g)
					return g, guard
				}
				leader, _ := start(l.nodes[0])
				follower, guard := start(l.nodes[1])
				send := func(entries ...*raft.Log) {
					args := &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1, PrevLogTerm: 1, Entries: entries}
					if err := leader.AppendEntries("", follower.LocalAddr(), args, new(raft.AppendEntriesResponse)); err != nil {
						t.Fatal(err)
					}
				}
				entry := &raft.Log{Index: 2, Term: 1}
				send(entry)
				send(entry)
				if got := guard.checked.Load(); got != 1 {
					t.Fatalf("%d probes for two requests, want 1", got)
				}

				if err := follower.Close(); err != nil { // no request of the leader fails
					t.Fatal(err)
				}
				follower, guard = start(l.nodes[1])
				if !idle {
					send(entry)
				} else if err := heartbeat(leader, follower); err != nil {
					t.Fatal(err)
				} else {
					send()
				}
				if got := guard.checked.Load(); got != 1 {
					t.Errorf("the new follower got %d probes, want 1", got)
				}
			})
		})
	}
}

func TestL7_ACopyOfTheLeaderWaitsAndMustProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sender
		original, clone := leaderProcess{term: 5, replica: 1, run: 10}, leaderProcess{term: 5, replica: 1, run: 11}
		want := func(what string, p leaderProcess, hasProbe bool, refusal peerv1.Refusal) {
			t.Helper()
			if got, _ := s.admit(p, &raft.AppendEntriesRequest{PrevLogEntry: 1}, hasProbe, time.Second); got != refusal {
				t.Errorf("%s: got %v, want %v", what, got, refusal)
			}
		}
		want("the first probe", original, true, peerv1.Refusal_REFUSAL_NONE)
		s.noteProbed(original)
		want("after the probe", original, false, peerv1.Refusal_REFUSAL_NONE)
		want("the copy while the original sends", clone, true, peerv1.Refusal_REFUSAL_FAILED)
		time.Sleep(time.Second)
		want("the copy without a probe", clone, false, peerv1.Refusal_REFUSAL_NEEDS_PROBE)
		s.noteProbed(original)
		want("the copy after a late probe of the original", clone, false, peerv1.Refusal_REFUSAL_NEEDS_PROBE)
		want("the copy with a probe", clone, true, peerv1.Refusal_REFUSAL_NONE)
		want("a restart, which begins a new term", leaderProcess{term: 6, replica: 1, run: 12}, true, peerv1.Refusal_REFUSAL_NONE)
		want("a peer without generations", leaderProcess{term: 7, replica: 2}, false, peerv1.Refusal_REFUSAL_NONE)
	})
}
