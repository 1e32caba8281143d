package raftstore

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/raftstore/reclaim"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has leaders propose what package reclaim finds, at the pace of the expiration of keys.

// reclaimer is one replica's part. It has at most one proposal in flight.
type reclaimer struct {
	reclaim.Finder
	proposing atomic.Bool
}

func (s *Store) reclaimGarbage() {
	timer := time.NewTimer(expireEvery)
	defer timer.Stop()
	for {
		select {
		case <-s.stopping:
			return
		case <-timer.C:
		}
		pause := expireEvery
		for _, g := range s.Groups() {
			if g.reclaimer.proposing.Load() || g.reclaimer.propose(g) {
				pause = expirePause
			}
		}
		timer.Reset(pause)
	}
}

// propose reports whether there was anything to reclaim.
func (r *reclaimer) propose(g *Group) bool {
	if !g.serves() || g.frozen() != nil || g.shard == shardmap.SystemShard {
		return false
	}
	applied := g.applied.Load()
	ops, err := r.Next(reclaim.Shard{
		Store: statedb.Read(g.store.state), Slots: applied.record.Arc, Index: applied.index, Time: g.shardNow(),
		Urgent: g.store.admission.ShortOfSpace(g.pressure()) || g.store.compactions.running.Load(),
	})
	if err != nil {
		g.store.readFailed(err)
		g.store.opts.Logger.Warn("could not look for deleted collections", "shard", g.shard, "err", err)
	}
	if len(ops) == 0 {
		return false
	}
	r.proposing.Store(true)
	g.Propose(&replica.Write{Ops: ops, Deadline: time.Now().Add(sweepTimeout), Done: func(results []state.Result, _ uint64, err error) {
		if err != nil || slices.ContainsFunc(results, func(res state.Result) bool { return res.Verdict != state.Applied }) {
			r.Refused()
		}
		r.proposing.Store(false)
	}})
	return true
}
