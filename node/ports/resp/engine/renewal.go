package engine

import (
	"context"
	"slices"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
)

// This file keeps the reservation of a command that runs alone until its commit (docs/design/scripts.md).

const (
	renewalInterval = maxReservation / 4
	// renewalRetries is short, since the command's own commit may have locked the key that a renewal reads.
	renewalRetries = 100 * time.Millisecond
	// renewedRuns allows for a second run on a snapshot.
	renewedRuns = 2
)

// hasReservedRun reports whether a command that runs alone may start a run after its deadline.
func (g *group) hasReservedRun() bool {
	r := &g.reservation
	return r.isHeld() || r.stopRenewing != nil && g.alone.runs < r.lastRun
}

// startRenewing starts a goroutine, which release stops.
func (g *group) startRenewing() {
	ctx, cancel := context.WithCancel(g.ctx)
	var running sync.WaitGroup
	running.Go(func() { g.renew(ctx) })
	g.reservation.lastRun = g.alone.runs + renewedRuns
	g.reservation.stopRenewing = func() {
		cancel()
		running.Wait()
	}
}

// renew gives up once a shard stays silent, so that its outage does not stop the writers in the others.
func (g *group) renew(ctx context.Context) {
	silent := func(a *kvv1.Answer) bool {
		return a.Error != nil && a.Error.Kind != kvv1.ErrorKind_ERROR_KIND_OVERLOADED
	}
	for renewed := time.Now(); clock.Sleep(ctx, renewalInterval) == nil && time.Since(renewed) < maxReservation; {
		round, cancel := context.WithTimeout(ctx, maxReservation/2)
		ops := g.reservation.perShard(g.executor.Map(), command.Renewing)
		if !slices.ContainsFunc(g.executor.Do(round, ops, executor.Mode{RetryTimeout: renewalRetries}), silent) {
			renewed = time.Now()
		}
		cancel()
	}
}
