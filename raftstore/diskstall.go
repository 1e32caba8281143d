package raftstore

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/storage/diskhealth"
)

// This file tells package diskhealth about the node and its replicas.

// HungDiskError is the reason of a Fatal by rule D1.
type HungDiskError = diskhealth.HungDiskError

func (s *Store) newDetector() *diskhealth.Detector {
	o := &s.opts
	return diskhealth.New(diskhealth.Env{
		Self: o.Self, Dir: o.Dir, LogDir: o.FS.PathJoin(o.Dir, "log"), StateDir: o.FS.PathJoin(o.Dir, "state"),
		StallTimeout: o.DiskStallTimeout, ExitTimeout: o.DiskExitTimeout,
		LogEvents: &s.events.log, StateEvents: &s.events.state, Network: o.Network, Logger: o.Logger, Fatal: s.engine.Fatal,
		LogSyncs: func() (oldestPending, last time.Duration) {
			return s.engine.Log().OldestPendingSync(), s.engine.Log().LastSyncTime()
		},
		Polled: func(due time.Time) {
			if o.Events.Tick != nil {
				o.Events.Tick(due, s.engine.Log().SyncTime())
			}
		},
		StateNearStall: func() bool { return s.admission.StateNearStall() },
		Replicas: func() (all []*diskhealth.Replica) {
			for _, g := range s.Groups() {
				all = append(all, g.Health())
			}
			return all
		},
	})
}
