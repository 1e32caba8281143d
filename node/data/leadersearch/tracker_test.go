package leadersearch

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
)

var remoteShard = shardmap.Record{Shard: 2, Replicas: []shardmap.Replica{{Node: "a"}, {Node: "b"}, {Node: "c"}}}

// remote is a shard of which the tracker's node has no replica. Node b leads it at first.
type remote struct {
	*Tracker
	leader atomic.Pointer[shardmap.LeaderHint]
	hung   sync.Map
	asked  atomic.Int32
}

func withRemote(t *testing.T, test func(*testing.T, *remote)) {
	synctest.Test(t, func(t *testing.T) {
		r := new(remote)
		r.leader.Store(&shardmap.LeaderHint{Shard: 2, Term: 1, Node: "b"})
		r.Tracker = NewTracker(Options{
			Ask: r.leaderships, Replicas: func(shardmap.ShardID) []shardmap.Replica { return remoteShard.Replicas },
			ElectionTimeout: func() time.Duration { return 500 * time.Millisecond },
		})
		defer r.Close()
		r.Learn(*r.leader.Load())
		test(t, r)
	})
}

func (r *remote) elect() { r.leader.Store(&shardmap.LeaderHint{Shard: 2, Term: 2, Node: "c"}) }

func (r *remote) leaderships(ctx context.Context, node shardmap.NodeID) ([]shardmap.LeaderHint, error) {
	r.asked.Add(1)
	if _, hangs := r.hung.Load(string(node)); hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if leader := *r.leader.Load(); leader.Node == node {
		return []shardmap.LeaderHint{leader}, nil
	}
	return nil, nil
}

func TestHN2_AnAttemptEndsOnlyIfWaitingIsFutile(t *testing.T) {
	for name, tc := range map[string]struct{ hangs, replaced, repeatable, ends bool }{
		"a slow leader":                          {repeatable: true},
		"a silent leader without a successor":    {hangs: true, repeatable: true},
		"a silent leader with a successor":       {hangs: true, replaced: true, ends: true},
		"a former leader that knows the outcome": {replaced: true},
		"a former leader, and a safe retry":      {replaced: true, repeatable: true, ends: true},
	} {
		t.Run(name, func(t *testing.T) {
			withRemote(t, func(t *testing.T, r *remote) {
				if tc.hangs {
					r.hung.Store("b", true)
				}
				if tc.replaced {
					r.elect()
				}
				ctx, done := r.Attempt(t.Context(), Target{Node: "b", Shard: 2, Repeatable: tc.repeatable})
				defer done()
				if time.Sleep(400 * time.Millisecond); (ctx.Err() != nil) != tc.ends {
					t.Errorf("the attempt's error is %v", ctx.Err())
				}
			})
		})
	}
}

func TestOnlyAttemptsThatRunOutOfTimeAreFollowedUp(t *testing.T) {
	withRemote(t, func(t *testing.T, r *remote) {
		attempt := func(deadline time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			defer cancel()
			_, done := r.Attempt(ctx, Target{Node: "b", Shard: 2})
			time.Sleep(checkEvery / 4)
			done()
			time.Sleep(time.Second)
		}
		if attempt(time.Second); r.asked.Load() != 0 {
			t.Errorf("a prompt attempt has caused %d probes", r.asked.Load())
		}
		r.hung.Store("b", true)
		r.elect()
		if attempt(time.Millisecond); r.Leader(2).Node != "c" || !r.Silent("b") {
			t.Errorf("the leader is %v; b is silent: %t", r.Leader(2), r.Silent("b"))
		}
		r.hung.Clear()
		if time.Sleep(probeTimeout); r.Silent("b") {
			t.Error("a node that responds again still counts as silent")
		}
	})
}

func TestHN2_ANodeIsProbedOnceItStopsAnsweringOtherCalls(t *testing.T) {
	for _, hasReplica := range []bool{true, false} {
		withRemote(t, func(t *testing.T, r *remote) {
			r.opts.Local = func(shardmap.ShardID) (shardmap.LeaderHint, bool) { return shardmap.LeaderHint{}, hasReplica }
			_, done := r.Attempt(t.Context(), Target{Node: "b", Shard: 2})
			defer done()
			for range 100 {
				time.Sleep(checkEvery / 4)
				r.Responded("b")
			}
			// Without a replica, only probes tell of an election.
			if probed := r.asked.Load() > 0; probed == hasReplica {
				t.Errorf("with a replica: %t; a node that responds was probed: %t", hasReplica, probed)
			}
			r.hung.Store("b", true)
			time.Sleep(r.opts.ElectionTimeout()/2 + 3*checkEvery/2)
			if hasReplica && !r.Silent("b") {
				t.Error("a node that has stopped responding does not count as silent")
			}
		})
	}
}

func TestHN2_CallResendsOnlyIfThatIsSafe(t *testing.T) {
	for resend, want := range map[bool]string{false: "b", true: "bc"} {
		withRemote(t, func(t *testing.T, r *remote) {
			r.hung.Store("b", true)
			r.elect()
			asked := ""
			request := Request{Shard: func() shardmap.Record { return remoteShard }, Resend: resend, RetryFor: time.Minute}
			err := r.Call(t.Context(), request, func(ctx context.Context, node shardmap.NodeID) error {
				if asked += string(node); node == "b" {
					<-ctx.Done()
					return kverr.OutcomeUnknown
				}
				return nil
			})
			if asked != want || errors.Is(err, kverr.OutcomeUnknown) == resend {
				t.Errorf("resend %t: asked %q, and got %v", resend, asked, err)
			}
		})
	}
}

func TestCallReportsTheRefusalOfTheLeader(t *testing.T) {
	withRemote(t, func(t *testing.T, r *remote) {
		answers := map[shardmap.NodeID]error{"a": kverr.NoSpace, "b": kverr.NotLeader, "c": kverr.Unavailable}
		request := Request{Shard: func() shardmap.Record { return remoteShard }, Resend: true, RetryFor: time.Second}
		if err := r.Call(t.Context(), request, func(_ context.Context, node shardmap.NodeID) error { return answers[node] }); !errors.Is(err, kverr.NoSpace) {
			t.Errorf("got %v", err)
		}
	})
}

func TestP11_AHintFromTheWrongAddressIsCorrected(t *testing.T) {
	right, wrong := shardmap.LeaderHint{Shard: 2, Term: 9, Node: "a"}, shardmap.LeaderHint{Shard: 2, Term: 9, Node: "b"}
	withReplica := NewTracker(Options{Local: func(shardmap.ShardID) (shardmap.LeaderHint, bool) { return right, true }})
	withReplica.Learn(wrong)
	without := NewTracker(Options{})
	without.Learn(wrong)
	without.Learn(right)
	if withReplica.Leader(2) != right || without.Leader(2) != right {
		t.Errorf("with a replica %v, and without %v", withReplica.Leader(2), without.Leader(2))
	}
}
