package serving

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/linkhealth"
	"github.com/ringfort/ringfort/shardmap"
)

// Nodes are letters, and the view is that of a. A shard lists its voters, with the leader in upper case.
func TestLH4_OnlyANodeThatDoesWorseThanOthersStopsServing(t *testing.T) {
	for name, tc := range map[string]struct {
		shards, broken, dead string
		want                 Problem
		asks, recent         bool
	}{
		"a follower":                      {shards: "aBc"},
		"a node without replicas":         {shards: "Bcd"},
		"a dead node":                     {shards: "aBc Bcd", broken: "c", dead: "c"},
		"one shard has lost its quorum":   {shards: "aBc cde", broken: "de", dead: "de"},
		"an isolated node":                {shards: "aBc", broken: "bc", want: NoLeader},
		"the minority of a partition":     {shards: "aCd bDe", broken: "cde", want: NoLeader, asks: true},
		"only the leader is within reach": {shards: "Bcd", broken: "cd", asks: true},
		"a leader behind a broken link":   {shards: "aBc cDe", broken: "d", want: SomeLeaders, asks: true},
		"the other end of that link":      {shards: "Abc cDe", broken: "d"},
		"that link has just broken":       {shards: "aBc cDe", broken: "d", recent: true, want: SomeLeaders, asks: true},
		"a quorum may just have died":     {shards: "aBc cde", broken: "de", recent: true},
		"a quorum behind broken links":    {shards: "aBc cDe", broken: "de", want: SomeLeaders, asks: true},
	} {
		var shards []shardmap.Record
		var leaders []shardmap.NodeID
		for i, voters := range strings.Fields(tc.shards) {
			shards = append(shards, shardmap.Record{Shard: shardmap.ShardID(i)})
			leaders = append(leaders, "")
			for _, letter := range strings.Split(voters, "") {
				node := shardmap.NodeID(strings.ToLower(letter))
				shards[i].Replicas = append(shards[i].Replicas, shardmap.Replica{Node: node, Role: shardmap.Voter})
				if string(node) != letter {
					leaders[i] = node
				}
			}
		}
		now, since := time.Unix(60, 0), time.Unix(0, 0)
		if tc.recent {
			since = now.Add(-5 * time.Second)
		}
		asked := false
		never := func() bool { return false }
		v := View{
			Self: "a", Blamed: never, SlowNetwork: never,
			Alive: func(id shardmap.NodeID) bool { return !strings.Contains(tc.dead, string(id)) },
			Link: func(id shardmap.NodeID) linkhealth.Health {
				return linkhealth.Health{Up: !strings.Contains("a"+tc.broken, string(id)), Since: since}
			},
			Follows: func(shard shardmap.ShardID) (shardmap.NodeID, bool) {
				if _, here := shards[shard].On("a"); here {
					return leaders[shard], true
				}
				return "", false
			},
			Leaderships: func(id shardmap.NodeID) (hints []shardmap.LeaderHint) {
				asked = true
				for shard, leader := range leaders {
					if leader == id {
						hints = append(hints, shardmap.LeaderHint{Shard: shardmap.ShardID(shard), Node: id})
					}
				}
				return hints
			},
		}
		if got := v.findProblem(now, shards); got != tc.want || asked != tc.asks {
			t.Errorf("%s: the problem is %q, and peers were asked: %t", name, got, asked)
		}
	}
}
