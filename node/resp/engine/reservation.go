package engine

import (
	"cmp"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/node/resp/command"
)

// This file keeps plain commands, which take no turns, from starving a view (GC9).

const (
	// Reservations lower the rate of a busy key, so a job first tries without. Outside a family it also
	// loses to the scripts of other nodes, which soon pause by themselves.
	runsBeforeReserving = 2
	timeBeforeReserving = 100 * time.Millisecond
	// reservationMargin is added to the expected time of the next run.
	reservationMargin = 50 * time.Millisecond
	// maxReservation is the longest that a leader grants.
	maxReservation = time.Second
	// maxReservedKeys keeps the transaction that reserves them small.
	maxReservedKeys = 512
)

// reservation is the last one that a group has asked for. Its commits end it (TX10).
type reservation struct {
	id     uint64
	length time.Duration
}

func (g *group) isStarving(j *job) bool {
	tried := j.runs >= runsBeforeReserving && (g.queue.family != "" || time.Since(j.began) >= timeBeforeReserving)
	return tried && slices.ContainsFunc(j.commands, func(c *Command) bool { return c.Writes })
}

// reserve has the leaders hold back other writes of a view's keys during the next run, and reports whether they do.
// That takes a transaction of its own, because a view of a busy collection may be too torn to have a commit.
func (g *group) reserve(view *command.View) bool {
	if !slices.ContainsFunc(g.jobs, g.isStarving) || !feature.SharedLocks.EnabledAt(g.executor.Map().Level()) {
		return false
	}
	r := &g.reservation
	r.length = min(max(2*time.Since(g.runBegan)+reservationMargin, 2*r.length), maxReservation)
	keys := view.Used()
	if len(keys) > maxReservedKeys {
		keys, _ = g.changedKeys(view) // those that could not be read are left out
	}
	if len(keys) == 0 {
		return false
	}
	r.id = cmp.Or(r.id, g.env.Random())
	mayWrite := func(key []byte) bool { return g.executor.Permits(g.ctx, [][]byte{key}, true) }
	txn := command.Reserving(keys[:min(len(keys), maxReservedKeys)], mayWrite, r.length)
	var answer *kvv1.Answer
	g.turn.await(func() { answer = g.send(txn) })
	return answer.Error == nil
}
