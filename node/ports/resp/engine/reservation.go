package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps plain commands, which take no turns, from starving a view (GC9).

const (
	// Reservations lower the rate of a busy key, so a job first tries without. Outside a family it also
	// loses to the scripts of other nodes, which soon pause by themselves.
	runsBeforeReserving = 2
	timeBeforeReserving = 100 * time.Millisecond
	// After a longRun it reserves at once, since its queue would wait for another run in vain.
	longRun = 2 * time.Second
	// reservationMargin is added to the expected time of the next run.
	reservationMargin = 50 * time.Millisecond
	// maxReservation is the longest that a leader grants. One of that length is renewed.
	maxReservation = 4 * time.Second
	// worthReleasing is the remaining time from which a reservation is not left to expire.
	worthReleasing = 200 * time.Millisecond
	// maxReservedKeys keeps the transaction that reserves them small.
	maxReservedKeys = 512
)

// reservation is the last one that a group has asked for. A commit ends it in the shards that it reaches (TX10).
type reservation struct {
	id     uint64
	keys   [][]byte
	length time.Duration
	until  time.Time // zero unless it was granted, and again after release

	stopRenewing func() // nil unless it is being renewed
	lastRun      int    // of the job, for which it is renewed
}

func (r *reservation) isHeld() bool { return time.Now().Before(r.until) }

func (r *reservation) hasExpired() bool { return !r.until.IsZero() && !r.isHeld() }

func (g *group) isStarving(j *job) bool {
	tried := j.runs >= runsBeforeReserving && (g.queue.family != "" || time.Since(j.began) >= timeBeforeReserving)
	tooLongToRepeat := g.computed >= longRun
	return (tried || tooLongToRepeat) && slices.ContainsFunc(j.commands, func(c *Command) bool { return c.Writes })
}

// reserve has the leaders hold back other writes of a view's keys during the next run, and reports whether they do.
// That takes a transaction of its own, because a view of a busy collection may be too torn to have a commit.
func (g *group) reserve(view *command.View) bool {
	r, length := &g.reservation, g.nextReservation()
	g.release()
	if length == 0 {
		return false
	}
	r.id, r.keys, r.length = cmp.Or(r.id, g.env.Random()), g.keysToReserve(view), length
	if len(r.keys) == 0 {
		return false
	}
	mayWrite := func(key []byte) bool { return g.executor.Permits(g.ctx, [][]byte{key}, true) }
	var answer *kvv1.Answer
	g.turn.await(func() { answer = g.send(command.Reserving(r.keys, mayWrite, length)) })
	if answer.Error != nil {
		return false
	}
	r.until = time.Now().Add(length)
	if length == maxReservation {
		g.startRenewing()
	}
	return true
}

// nextReservation returns the length to ask for after a lost race, or 0 for none.
func (g *group) nextReservation() time.Duration {
	r := &g.reservation
	estimate := max(2*time.Since(g.runBegan)+reservationMargin, 2*r.length)
	switch {
	case !slices.ContainsFunc(g.jobs, g.isStarving):
		return 0
	case g.alone == nil:
		return min(estimate, groupTimeout)
	case g.isLate() && r.length == maxReservation:
		return 0
	case g.isLate(): // no command gives up before it has tried the longest
		return maxReservation
	case r.hasExpired(): // a stale view ends early, so the estimate can be far too low
		return maxReservation
	}
	return min(estimate, maxReservation)
}

// keysToReserve prefers the keys that have changed, and then those that could not because they were reserved.
func (g *group) keysToReserve(view *command.View) (keys [][]byte) {
	candidates, _ := view.Loaded()
	if g.alone == nil { // some keys may be those of declined jobs
		candidates = view.Used()
	}
	if len(candidates) <= maxReservedKeys {
		return candidates
	}
	changed, _ := g.changedKeys(view) // those that could not be read are left out
	taken := make(map[string]bool)
	for _, key := range slices.Concat(changed, g.reservation.keys, candidates[:maxReservedKeys]) {
		if !taken[string(key)] && len(keys) < maxReservedKeys {
			keys, taken[string(key)] = append(keys, key), true
		}
	}
	return keys
}

// release ends the reservation in all its shards. Where that fails, it expires.
func (g *group) release() {
	r := &g.reservation
	remaining := time.Until(r.until)
	r.until = time.Time{}
	if r.stopRenewing != nil {
		r.stopRenewing()
		r.stopRenewing, remaining = nil, maxReservation
	}
	if remaining < worthReleasing {
		return
	}
	ctx, cancel := context.WithTimeout(g.ctx, min(remaining, groupTimeout))
	defer cancel()
	g.executor.Do(ctx, r.perShard(g.executor.Map(), command.Releasing), executor.Mode{})
}

// perShard returns one operation for each shard of the reservation.
func (r *reservation) perShard(m *shardmap.Map, op func(key []byte, id uint64) *kvv1.Operation) (ops []*kvv1.Operation) {
	covered := make(map[shardmap.ShardID]bool)
	for _, key := range r.keys {
		if shard := shardOf(m, key); !covered[shard] {
			ops, covered[shard] = append(ops, op(key, r.id)), true
		}
	}
	return ops
}
