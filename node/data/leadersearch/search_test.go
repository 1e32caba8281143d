package leadersearch

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

func TestNext(t *testing.T) {
	// Each letter is a node, and "-" is none. Every shard also has the learner x.
	for name, tc := range map[string]struct{ voters, skip, leaders, want string }{
		"the leader gets every other attempt": {"abc", "", "bbbbbb", "babcba"},
		"no leader is known":                  {"abc", "a", "----", "bcbc"},
		"a new leader is asked at once":       {"abc", "", "ac", "ac"},
		"this node was the leader":            {"abc", "a", "aaa", "bcb"},
		"the only voter":                      {"a", "", "aa--", "aaaa"},
		"nobody to ask":                       {"a", "a", "a-", ""},
	} {
		replicas := []shardmap.Replica{{Node: "x", Role: shardmap.Learner}}
		for _, node := range tc.voters {
			replicas = append(replicas, shardmap.Replica{Node: shardmap.NodeID(node), Role: shardmap.Voter})
		}
		s, got := Search{Skip: shardmap.NodeID(tc.skip)}, ""
		for _, leader := range tc.leaders {
			got += string(s.Next(shardmap.NodeID(strings.Trim(string(leader), "-")), func() []shardmap.Replica { return replicas }))
		}
		if got != tc.want {
			t.Errorf("%s: asked %q, want %q", name, got, tc.want)
		}
	}
}

func TestPausesAndTimeoutsGrow(t *testing.T) {
	var s Search
	for i, want := range []time.Duration{0, 0, 0, 10, 20, 40, 80, 160, 200, 200} {
		if got := s.Pause(); got != want*time.Millisecond {
			t.Errorf("pause %d is %v, want %d ms", i, got, want)
		}
	}
	now := time.Unix(1, 0)
	for i, want := range []time.Duration{1500, 1500, 3000, 6000} {
		got := s.Timeout(now)
		if now = now.Add(got); got != want*time.Millisecond {
			t.Errorf("timeout %d is %v, want %d ms", i, got, want)
		}
	}
}

func TestTheFirstAttemptAllocatesNothing(t *testing.T) {
	if n := testing.AllocsPerRun(10, func() {
		var s Search
		s.Next("a", func() []shardmap.Replica { return []shardmap.Replica{{Node: s.Skip}} })
		s.Timeout(time.Unix(1, 0))
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
