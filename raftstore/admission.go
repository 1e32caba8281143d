package raftstore

import (
	"cmp"
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// This file tells package admission about the node and its shards.

func (s *Store) newAdmission() *admission.Controller {
	o := &s.opts
	return admission.New(admission.Options{
		Node: o.Self, Name: cmp.Or(o.Name, o.Self.Short()), Dir: o.Dir, Disk: s.engine.Space(), RenewedKey: o.RenewedKey,
		Stalling: s.events.state.Stalling,
		Now:      time.Now, Mono: o.Clock.Mono, Logger: o.Logger,
		Writes: admission.Limits{
			ShardOps: o.MaxQueuedOps, ShardBytes: o.MaxQueuedBytes, NodeOps: int64(o.MaxNodeQueuedOps), NodeBytes: o.MaxNodeQueuedBytes,
		},
		Reads:  admission.Limits{ShardOps: o.MaxQueuedReads, NodeOps: int64(o.MaxNodeQueuedReads)},
		Queued: s.waitBegun, MemTableBytes: s.engine.MemTableBytes(),
		MaxBacklogBytes: max(o.MaxRetainedLogBytes, 0) + 2*o.MaxLogBytes, // no follower can lack more
	})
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
		s.flusher.SpaceLow()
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
		t := g.Role().Leadership()
		set, err := g.Role().Voters()
		if t == nil || err != nil {
			continue
		}
		var withSpace []shardmap.NodeID
		for _, v := range set.Others {
			if g.Role().Unfit(t, v, false) == nil && !g.Role().LowSpace(v) {
				withSpace = append(withSpace, v.Node)
			}
		}
		transfer := func() {
			poorlyLinked := checkLinks()
			g.Yield(t, role.Successor{WithSpace: true, Not: poorlyLinked(g.Shard(), withSpace, set.Count)}, "is low on disk space")
		}
		if !visit(admission.Leadership{Shard: g.Shard(), Voters: set.Count, WithRoom: len(withSpace), Transfer: transfer}) {
			return
		}
	}
}
