package group

import (
	"fmt"
	"math"
	"runtime"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/storage/logstore"
)

// This file deals with log entries that are found damaged while the replica runs (LS5). An entry that
// is applied is truncated, and followers that lack it get a snapshot. Any other ends the replica.

// GetLog implements raft.LogStore. Raft panics at any error for an entry that it has yet to apply, so
// that call waits for the quarantine and does not return.
func (l *raftLog) GetLog(index uint64, out *raft.Log) error {
	err := l.Group.GetLog(index, out)
	if err == nil || !logstore.IsDamagedEntry(err) {
		return err
	}
	r := l.raft.Load()
	if r == nil { // the entry was intact a moment ago, when the start checked it
		return l.Halt(err)
	}
	if index <= r.AppliedIndex() {
		return raft.ErrLogNotFound
	}
	l.guard.stop(err)
	<-l.guard.group.closing
	runtime.Goexit()
	return err
}

// DropDamage takes the next step to rid the replica of a damaged log entry, if one is known. The caller
// repeats it regularly, and flushes the state when it is asked to.
func (g *Group) DropDamage() (wantsFlush bool, err error) {
	index, cause := g.log.Damage()
	if cause == nil {
		return false, nil
	}
	applied, released := g.applied.Current().Index, g.role.Raft().AppliedIndex()
	if index > max(applied, released) {
		g.guard.stop(cause)
		return false, nil
	}
	durable, _, err := g.engine.DurableApplied(g.shard, g.Record().Arc.From)
	switch {
	case err != nil:
		return false, fmt.Errorf("shard %d: read the durable applied index: %w", g.shard, err)
	case index < min(durable.Index, released):
		return false, g.TruncateTo(math.MaxUint64, 0)
	case index > applied: // it is being applied
		return false, nil
	case index >= durable.Index && durable.Index < applied:
		return true, nil
	}
	// A truncation under a running Raft keeps the last applied entry, and those that Raft will replay.
	// A start needs neither.
	if g.restarting.CompareAndSwap(false, true) {
		g.env.Host.Go(func() {
			defer g.restarting.Store(false)
			if err := g.env.Host.Restart(g, cause.Error()); err != nil {
				g.env.Logger.Debug("could not restart a replica with a damaged log entry yet", "shard", g.shard, "err", err)
			}
		})
	}
	return false, nil
}
