package raftstore

import (
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
)

// faultShownFor is how long the status shows that a command has failed internally.
const faultShownFor = 10 * time.Minute

// reportFaults makes the failed commands of an entry known (CO5). If not all replicas report them, their
// data differs.
func (g *Group) reportFaults(index uint64) {
	for _, err := range g.machine.Faults() {
		g.lastFault.Store(time.Now().UnixNano())
		g.logFault(index, err)
	}
}

func (g *Group) logFault(index uint64, err error) {
	const message = "a command on a collection failed internally and had no effect"
	args := []any{"shard", g.shard, "index", index, "err", err}
	if panicked, ok := errors.AsType[*collection.PanicError](err); ok {
		args = append(args, "stack", string(panicked.Stack))
	}
	if _, allowed := g.store.raftLines.allow(message); allowed {
		g.store.opts.Logger.Error(message, args...)
	}
}
