package role

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which replica succeeds a leader that has failed.

// The next replica in line waits successionPause plus the time of successionSyncs syncs for the vote
// request of the one before it. A candidate first syncs its term and its own vote, and each of them
// may wait for a sync that is in progress.
const (
	successionPause = 100 * time.Millisecond
	successionSyncs = 4
)

// Turn implements transport.Candidacy.
func (r *Role) Turn() time.Duration {
	return successionPause + successionSyncs*r.engine.Log().LastSyncTime()
}

// Succeeding implements transport.Candidacy.
func (r *Role) Succeeding() bool {
	last := r.followed.Load()
	return last != nil && r.raft.State() == raft.Candidate && r.Orphaned(*last)
}

// Precedes implements transport.Candidacy. The replica must have had a leader.
func (r *Role) Precedes(rival shardmap.NodeID, lastIndex uint64) bool {
	line := r.line(*r.followed.Load())
	own := slices.Index(line, r.shared.Self)
	return lastIndex == r.raft.LastIndex() && own >= 0 && own < slices.Index(line, rival)
}

// Orphaned reports whether the shard was led by a node last, and nobody else was elected. One
// that has had no leader for long lacks a majority: to campaign on would only raise its term.
func (r *Role) Orphaned(by shardmap.NodeID) bool {
	last, since := r.followed.Load(), r.leaderless.Load()
	return last != nil && *last == by &&
		(since == 0 || r.shared.Clock.Mono()-time.Duration(since-1) < r.shared.Election.Timeout())
}

// InLine is the place of this replica among those that may follow a leader, and the last place;
// -1 if it does not vote. Cordoned nodes come last.
func (r *Role) InLine(leader shardmap.NodeID) (place, last int) {
	line := r.line(leader)
	return slices.Index(line, r.shared.Self), len(line) - 1
}

func (r *Role) line(leader shardmap.NodeID) []shardmap.NodeID {
	var voters []shardmap.NodeID
	for _, m := range r.applied.Record().Replicas {
		if m.Role == shardmap.Voter && m.Node != leader {
			voters = append(voters, m.Node)
		}
	}
	var line, cordoned []shardmap.NodeID
	for i := range voters {
		if node := voters[(i+int(r.shard))%len(voters)]; r.shared.cordoned(node) {
			cordoned = append(cordoned, node)
		} else {
			line = append(line, node)
		}
	}
	return append(line, cordoned...)
}

// LastContact returns when a follower has last heard from its leader. It returns false for a replica
// that follows nobody.
func (r *Role) LastContact() (time.Time, bool) {
	_, leader := r.raft.LeaderWithID()
	return r.raft.LastContact(), leader != "" && r.raft.State() == raft.Follower
}

// HasContact reports whether a follower has heard from its leader since some time, or a leader from
// half of its followers.
func (r *Role) HasContact(since time.Time) bool {
	if !r.Leads() {
		last, follows := r.LastContact()
		return follows && last.After(since)
	}
	followers, heard := 0, 0
	r.trans.Followers(func(_ raft.ServerID, p transport.Progress) {
		followers++
		if p.LastContact.After(since) {
			heard++
		}
	})
	return 2*heard >= followers
}
