package raftstore

import (
	"cmp"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which changes are too old. It uses only shard time, never a wall clock (HF9).

const (
	// trimHistoryEvery is how often old and purged changes are removed.
	trimHistoryEvery = time.Second
	// sinceWithoutHistory is how far back a watch can start from a time while history-keep is 0.
	sinceWithoutHistory = time.Minute
)

// historyTime returns a lower bound of the shard time. It may be far too low unless known is true,
// because a restarted follower of an idle shard has only the time of the last entry.
func (g *Group) historyTime() (now uint64, known bool) {
	reached := g.reachedTime()
	if told := g.leaderTime.Load(); told != nil {
		return max(reached.base, told.at(reached.mono)), true
	}
	return reached.base, g.serves()
}

// timeOf returns a lower bound of the shard time of some slots.
func (s *Store) timeOf(slots shardmap.Arc) (now uint64) {
	for _, g := range s.Groups() {
		if g.Record().Arc.Overlaps(slots) {
			if now, _ = g.historyTime(); now > 0 {
				break
			}
		}
	}
	return now
}

// ExpiredUpTo returns the highest version that is too old for a watch. Without history files, a token
// may use the whole change buffer. If known is false, later versions may be too old as well.
func (g *Group) ExpiredUpTo(fromTime bool) (version uint64, known bool) {
	s := g.store
	if s.opts.HistoryLimits == nil {
		return 0, true
	}
	limits := s.opts.HistoryLimits()
	if !fromTime && (limits.Keep == 0 || limits.Provisional || !feature.HistoryFiles.EnabledAt(s.Level())) {
		return 0, true
	}
	now, known := g.historyTime()
	return now - min(now, uint64(history.MaxAge(cmp.Or(limits.Keep, sinceWithoutHistory)).Microseconds())), known
}

// expireHistory trims the change buffers by age, and keeps the replicas' time current.
func (s *Store) expireHistory(time.Time) {
	if s.opts.HistoryLimits == nil {
		return
	}
	s.askLeadersForTime()
	var latest uint64
	for _, g := range s.Groups() {
		expired, _ := g.ExpiredUpTo(false)
		g.changes.Load().Forget(expired)
		if now, known := g.historyTime(); known {
			latest = max(latest, now)
		}
		// After the machine has slept, only an entry brings shard time up to date. This one changes nothing.
		if _, inStep := g.ShardTime(); !inStep && g.serves() && g.shard != shardmap.SystemShard {
			g.cleanup.Expire([]state.Op{{Kind: state.OpSweep, Key: []byte{0}, Deadline: 1}}, time.Now().Add(trimHistoryEvery), func(error) {})
		}
	}
	if latest > 0 {
		s.historyFiles.LimitLost(latest)
	}
}

// askLeadersForTime renews Group.leaderTime with one message for each node. It does not wait.
func (s *Store) askLeadersForTime() {
	groups, questions := make(map[shardmap.NodeID][]*Group), make(map[shardmap.NodeID][]*peerv1.TermQuestion)
	for _, g := range s.Groups() {
		if told := g.leaderTime.Load(); told != nil && s.opts.Clock.Mono()-told.mono < timeFloorTrust {
			continue
		}
		leader, _ := g.Leader()
		member, found := g.Record().On(leader.Node)
		if g.serves() {
			g.leaderTime.Store(g.reachedTime())
		} else if found && leader.Node != s.opts.Self {
			q := &peerv1.TermQuestion{Group: uint64(g.shard), Replica: uint64(member.ID), Term: leader.Term, WantTime: true}
			groups[leader.Node], questions[leader.Node] = append(groups[leader.Node], g), append(questions[leader.Node], q)
		}
	}
	for node, asking := range groups {
		s.opts.Network.Confirm(node, questions[node], readindex.Timeout, func(answer transport.Confirmation, _ error) {
			for i, now := range answer.Times { // after an error there are none, and the next pass asks again
				if now > 0 {
					asking[i].leaderTime.Store(&timeFloor{base: now, mono: s.opts.Clock.Mono()})
				}
			}
		})
	}
}
