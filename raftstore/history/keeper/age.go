package keeper

import (
	"cmp"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which changes are too old. It uses only shard time, never a wall clock (HF9).

const (
	// Interval is how often old and purged changes are removed.
	Interval = time.Second
	// sinceWithoutHistory is how far back a watch can start from a time while history-keep is 0.
	sinceWithoutHistory = time.Minute
)

// TimeOf returns a lower bound of the shard time of some slots.
func (k *Keeper) TimeOf(slots shardmap.Arc) (now uint64) {
	groups := k.opts.Groups()
	hint := &k.lastFound[slots.From]
	start := int(hint.Load())
	for n := range groups {
		i := (start + n) % len(groups)
		if g := groups[i]; g.Record().Arc.Overlaps(slots) {
			if now, _ = g.Role().TimeBound(); now > 0 {
				hint.Store(int32(i))
				break
			}
		}
	}
	return now
}

// ExpiredUpTo returns the highest version that is too old for a watch. Without history files, a token
// may use the whole change buffer. If known is false, later versions may be too old as well.
func (k *Keeper) ExpiredUpTo(g *group.Group, fromTime bool) (version uint64, known bool) {
	if k.opts.Limits == nil {
		return 0, true
	}
	limits := k.opts.Limits()
	if !fromTime && (limits.Keep == 0 || limits.Provisional) {
		return 0, true
	}
	now, known := g.Role().TimeBound()
	return now - min(now, uint64(history.MaxAge(cmp.Or(limits.Keep, sinceWithoutHistory)).Microseconds())), known
}

// Expire trims the change buffers by age, and keeps the replicas' time current.
func (k *Keeper) Expire(time.Time) {
	if k.opts.Limits == nil {
		return
	}
	k.askLeadersForTime()
	var latest uint64
	for _, g := range k.opts.Groups() {
		expired, _ := k.ExpiredUpTo(g, false)
		g.Changes().Forget(expired)
		if now, known := g.Role().TimeBound(); known {
			latest = max(latest, now)
		}
		// After the machine has slept, only an entry brings shard time up to date. This one changes nothing.
		if _, inStep := g.ShardTime(); !inStep && g.Role().Serves() && g.Shard() != shardmap.SystemShard {
			g.Cleanup().Expire([]state.Op{{Kind: state.OpSweep, Key: []byte{0}, Deadline: 1}}, time.Now().Add(Interval), func(error) {})
		}
	}
	if latest > 0 {
		k.engine.History().LimitLost(latest)
	}
}

// askLeadersForTime renews what the replicas know of their leaders' time, with one message for each node. It does not wait.
func (k *Keeper) askLeadersForTime() {
	groups, questions := make(map[shardmap.NodeID][]*group.Group), make(map[shardmap.NodeID][]*peerv1.TermQuestion)
	for _, g := range k.opts.Groups() {
		if g.Role().HasRecentLeaderTime() {
			continue
		}
		leader, _ := g.Leader()
		member, found := g.Record().On(leader.Node)
		if g.Role().Serves() {
			g.Role().NoteLeaderTime(g.Role().ReachedTime())
		} else if found && leader.Node != k.opts.Self {
			q := &peerv1.TermQuestion{Group: uint64(g.Shard()), Replica: uint64(member.ID), Term: leader.Term, WantTime: true}
			groups[leader.Node], questions[leader.Node] = append(groups[leader.Node], g), append(questions[leader.Node], q)
		}
	}
	for node, asking := range groups {
		k.opts.Network.Confirm(node, questions[node], readindex.Timeout, func(answer transport.Confirmation, _ error) {
			for i, now := range answer.Times { // after an error there are none, and the next pass asks again
				if now > 0 {
					asking[i].Role().NoteLeaderTime(&applied.TimeFloor{Base: now, Mono: k.opts.Clock.Mono()})
				}
			}
		})
	}
}
