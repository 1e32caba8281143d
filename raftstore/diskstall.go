package raftstore

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/diskhealth"
)

// This file tells package diskhealth about the node and its replicas.

// HungDiskError is the reason of a Fatal by rule D1.
type HungDiskError = diskhealth.HungDiskError

func (s *Store) newDetector() *diskhealth.Detector {
	o := &s.opts
	return diskhealth.New(diskhealth.Env{
		Self: o.Self, Dir: o.Dir, LogDir: o.FS.PathJoin(o.Dir, "log"), StateDir: o.FS.PathJoin(o.Dir, "state"),
		StallTimeout: o.DiskStallTimeout, ExitTimeout: o.DiskExitTimeout,
		LogEvents: &s.events.log, StateEvents: &s.events.state, Network: o.Network, Logger: o.Logger, Fatal: s.fatal,
		LogSyncs:       func() (oldestPending, last time.Duration) { return s.log.OldestPendingSync(), s.log.LastSyncTime() },
		StateNearStall: func() bool { return s.admission.StateNearStall() },
		Replicas: func() (all []*diskhealth.Replica) {
			for _, g := range s.Groups() {
				all = append(all, g.health)
			}
			return all
		},
	})
}

func (g *Group) progress() diskhealth.Progress {
	return diskhealth.Progress{
		Record: g.Record(), HandedOver: g.raft.AppliedIndex(), Commit: g.raft.CommitIndex(),
		Applied: g.applied.Load().index, Ready: g.serves(),
		HearsLeader: time.Since(g.trans.KnownCommit().At) < 2*g.store.election.Timeout(),
	}
}

// resign ends the leadership without waiting for Raft. With transfer, a leader without writes in flight
// asks another voter to take over: its Raft is free to do so, and followers need not wait for their timeout.
func (g *Group) resign(transfer bool) (asked bool) {
	t := g.leadership.Load()
	if t == nil {
		return false
	}
	g.endLeadership(t)
	entries, _ := g.proposals.inFlight(t.term)
	idle := entries == 0 && g.admission.Writes.Empty() && g.raft.LastIndex() == g.raft.CommitIndex()
	if !transfer || !idle {
		return false
	}
	v, err := g.fitVoter(t, successor{}, true)
	if err == nil {
		g.transferTo(v)
	}
	return err == nil
}
