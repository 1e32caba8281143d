package raftstore

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// The next replica in line waits successionPause plus the time of successionSyncs syncs for the vote
// request of the one before it. A candidate first syncs its term and its own vote, and each of them
// may wait for a sync that is in progress.
const (
	successionPause = 100 * time.Millisecond
	successionSyncs = 4
)

// Succeed has the shards that a node leads elect another leader now, instead of after the
// election timeout. Call it when the node's machine refuses connections: its process has ended.
// While that node still has a stream to this one, nothing happens.
//
// One replica after the other stands for election, beginning at another place for each shard, so
// that they do not split the votes and none gets all leaderships.
func (s *Store) Succeed(node shardmap.NodeID) {
	select {
	case s.ended <- node:
	default: // connections are refused again and again
	}
}

// runSuccession is the goroutine that does what Succeed says, once for each end of a node: who
// stood again would depose whom the others have just elected.
func (s *Store) runSuccession() {
	done := make(map[shardmap.NodeID]time.Time)
	for {
		select {
		case <-s.stopping:
			return
		case node := <-s.ended:
			if s.opts.Network.Hears(node) {
				continue // its streams may be about to end: the next refusal tells
			}
			if time.Since(done[node]) > 2*s.election.Timeout() {
				s.succeed(node)
			}
			done[node] = time.Now()
		}
	}
}

func (s *Store) succeed(node shardmap.NodeID) {
	orphaned := slices.DeleteFunc(slices.Clone(s.Groups()), func(g *Group) bool { return !g.orphaned(node) })
	for turn := 0; len(orphaned) > 0 && !s.isStopping(); turn++ {
		orphaned = slices.DeleteFunc(orphaned, func(g *Group) bool {
			place, last := g.inLine(node)
			if candidate, ok := g.trans.Backs(); ok && candidate != node {
				return turn > last // standing now would spoil that election, unless the vote is refused
			}
			if 0 <= place && place <= turn {
				g.trans.Succeed()
			}
			return place <= turn
		})
		if len(orphaned) > 0 {
			_ = s.pause(successionPause + successionSyncs*s.log.LastSyncTime()) // it never fails
		}
		orphaned = slices.DeleteFunc(orphaned, func(g *Group) bool { return !g.orphaned(node) })
	}
}

// orphaned reports whether the shard was led by a node last, and nobody else was elected. One
// that has had no leader for long lacks a majority: to campaign on would only raise its term.
func (g *Group) orphaned(by shardmap.NodeID) bool {
	last, since := g.followed.Load(), g.leaderless.Load()
	return last != nil && *last == by &&
		(since == 0 || g.store.opts.Clock.Mono()-time.Duration(since-1) < g.store.election.Timeout())
}

// inLine is the place of this replica among those that may follow a leader, and the last place;
// -1 if it does not vote. Cordoned nodes come last.
func (g *Group) inLine(leader shardmap.NodeID) (place, last int) {
	var voters []shardmap.NodeID
	for _, r := range g.Record().Replicas {
		if r.Role == shardmap.Voter && r.Node != leader {
			voters = append(voters, r.Node)
		}
	}
	var line, cordoned []shardmap.NodeID
	for i := range voters {
		if node := voters[(i+int(g.shard))%len(voters)]; g.store.cordoned(node) {
			cordoned = append(cordoned, node)
		} else {
			line = append(line, node)
		}
	}
	return slices.Index(append(line, cordoned...), g.store.opts.Self), len(voters) - 1
}
