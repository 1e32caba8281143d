package raftstore

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file tells package admission about the node and its shards.

func (s *Store) newAdmission() *admission.Controller {
	o := &s.opts
	return admission.New(admission.Options{
		Node: o.Self, Name: cmp.Or(o.Name, o.Self.Short()), Dir: o.Dir, Disk: s.space, RenewedKey: o.RenewedKey,
		Stalling:       func() bool { return s.events.state.Stalling() || s.events.log.Stalling() },
		ClusterVersion: s.Level, Now: time.Now, Mono: o.Clock.Mono, Logger: o.Logger,
		Writes: admission.Limits{
			ShardOps: o.MaxQueuedOps, ShardBytes: o.MaxQueuedBytes, NodeOps: int64(o.MaxNodeQueuedOps), NodeBytes: o.MaxNodeQueuedBytes,
		},
		Reads:  admission.Limits{ShardOps: o.MaxQueuedReads, NodeOps: int64(o.MaxNodeQueuedReads)},
		Queued: s.waitBegun, MemTableBytes: o.MemTableBytes,
		MaxBacklogBytes: max(o.MaxRetainedLogBytes, 0) + 2*o.MaxLogBytes, // no follower can lack more
	})
}

// Admits returns why this replica, if it leads, would refuse an operation now. Propose refuses a Write
// as a whole, so a caller that wants the rest applied asks first.
func (g *Group) Admits(op *state.Op) error {
	if g.leadership.Load() == nil {
		return nil
	}
	return g.admission.Check(op)
}

// checkFollowers notes the pressure on a leader's quorum. The entry that is being offered to a follower
// shows when it no longer declines.
func (g *Group) checkFollowers() {
	t, pressed := g.leadership.Load(), false
	if t != nil {
		g.trans.Followers(func(_ raft.ServerID, f transport.Progress) { pressed = pressed || f.Declines() || f.LowSpace })
	}
	if !pressed {
		g.admission.ObserveFollowers(nil)
		return
	}
	set, err := g.voterSet()
	if err != nil {
		return // what was known still is
	}
	followers := make([]admission.Follower, len(set.others))
	for i, v := range set.others {
		followers[i].Reachable = true // until it has had time to answer this leader
		if p, known := g.trans.FollowerProgress(transport.ServerID(v.node, v.replica)); known && p.Term == t.term {
			silent := min(time.Since(p.LastContact), time.Since(p.Moved))
			followers[i] = admission.Follower{
				Reachable: silent <= max(g.store.election.Timeout(), g.store.electionTime()), LowSpace: p.LowSpace, NoSpace: p.NoSpace, WriteStall: p.WriteStall,
			}
		}
	}
	g.admission.ObserveFollowers(followers)
}

// takesEntries decides for the transport whether a follower here has disk space for entries.
func (s *Store) takesEntries(group uint64, bytes int) (taken bool) {
	if shardmap.ShardID(group) == shardmap.SystemShard {
		taken = s.admission.TakesSystemEntries(bytes)
	} else {
		taken = s.admission.TakesEntries(bytes)
	}
	if !taken {
		s.counters.declined.Add(1)
	}
	return taken
}

// spaceChanged is called when the level of disk space changes. A flush frees some.
func (s *Store) spaceChanged(level diskspace.Level) {
	s.opts.Network.SetLowSpace(level > diskspace.OK)
	if level > diskspace.OK {
		signal(s.flusher.lowSpace)
	} else {
		s.admission.SpaceReturned()
	}
}

// LinkCheck returns those of a shard's voters with disk space that should not lead it, because of broken links.
type LinkCheck func(shard shardmap.ShardID, withSpace []shardmap.NodeID, voters int) []shardmap.NodeID

// NoBrokenLinks is a LinkCheck.
func NoBrokenLinks(shardmap.ShardID, []shardmap.NodeID, int) []shardmap.NodeID { return nil }

// leaderships lists what the node could give up for lack of space.
func (s *Store) leaderships(visit func(admission.Leadership) bool) {
	checkLinks := sync.OnceValue(s.opts.CheckLinks)
	for _, g := range s.Groups() {
		t := g.leadership.Load()
		set, err := g.voterSet()
		if t == nil || err != nil {
			continue
		}
		var withSpace []shardmap.NodeID
		for _, v := range set.others {
			if g.unfit(t, v, false) == nil && !g.lowSpace(v) {
				withSpace = append(withSpace, v.node)
			}
		}
		transfer := func() {
			poorlyLinked := checkLinks()
			g.yield(t, successor{withSpace: true, not: poorlyLinked(g.shard, withSpace, set.voters)})
		}
		if !visit(admission.Leadership{Shard: g.shard, Voters: set.voters, WithRoom: len(withSpace), Transfer: transfer}) {
			return
		}
	}
}

func (g *Group) yield(t *leadership, who successor) {
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	logger := g.store.opts.Logger.With("shard", g.shard)
	_, err := g.fitVoter(t, who, false) // the other shards must not wait for a voter that is excluded
	if err == nil {
		err = g.transfer(ctx, t, who)
	}
	if err != nil {
		logger.Warn("this node is low on disk space and could not transfer leadership", "err", err, "nodes_with_broken_links", who.not)
		return
	}
	logger.Info("this node is low on disk space and transferred leadership")
}
