package raftstore

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// This file tells package admission about the node and its shards.

func (s *Store) newAdmission() *admission.Controller {
	return admission.New(admission.Options{
		Node: s.opts.Self, Name: cmp.Or(s.opts.Name, s.opts.Self.Short()), Dir: s.opts.Dir, Disk: s.space,
		Stalling:       func() bool { return s.events.state.Stalling() || s.events.log.Stalling() },
		ClusterVersion: s.Level, Now: time.Now, Logger: s.opts.Logger,
	})
}

func (g *Group) pressure() admission.Shard {
	return admission.Shard{ID: g.shard, Quorum: admission.Quorum(g.quorumPressure.Load())}
}

// Admits returns why this replica, if it leads, would refuse an operation now. Propose refuses a Write
// as a whole, so a caller that wants the rest applied asks first.
func (g *Group) Admits(op *state.Op) error {
	if g.leadership.Load() == nil {
		return nil
	}
	return g.store.admission.Check(g.pressure(), op)
}

// checkFollowers notes the pressure on a leader's quorum. The entry that is being offered to a follower
// shows when it no longer declines.
func (g *Group) checkFollowers() {
	t, pressed := g.leadership.Load(), false
	if t != nil {
		g.trans.Followers(func(_ raft.ServerID, f transport.Progress) { pressed = pressed || f.Declines() || f.LowSpace })
	}
	if !pressed {
		g.quorumPressure.Store(0)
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
	g.quorumPressure.Store(uint32(admission.QuorumOf(followers)))
}

// takesEntries decides for the transport whether a follower here has disk space for entries.
func (s *Store) takesEntries(bytes int) bool {
	taken := s.admission.TakesEntries(bytes)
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
		s.hadSpace.Store(true)
	}
}
