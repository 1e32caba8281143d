package raftstore

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects a leadership to its table of cache leases. Package lease has the rules.

const (
	// prefixesTimeout is how long a change of the lease prefixes may wait in the write queue.
	prefixesTimeout = time.Second
	// transferReleaseTimeout is how long a leadership transfer waits for leases to be returned, which
	// spares the next leader its grace period.
	transferReleaseTimeout = 50 * time.Millisecond
)

// Leases returns the lease table of the current leadership, or nil if this replica does not lead.
func (g *Group) Leases() *lease.Table {
	if t := g.leadership.Load(); t != nil {
		return t.leases
	}
	return nil
}

func (g *Group) newLeaseTable() *lease.Table {
	return lease.NewTable(lease.Options{Shard: g.shard, Now: g.store.opts.Clock.Mono, ShardTime: g.shardNow, ProposePrefixes: func() {
		g.Propose(&replica.Write{
			Ops: []state.Op{state.LeasePrefixesOp(nil)}, Deadline: time.Now().Add(prefixesTimeout),
			Done: func([]state.Result, uint64, error) {}, // the table asks again if it is lost
		})
	}})
}

// openLeases opens the table of a leadership that has applied its first entry. An earlier leadership
// of the same term may be about to propose a split, which must precede any new prefix in the log.
func (g *Group) openLeases(t *leadership) bool {
	select {
	case g.releasing <- struct{}{}:
		<-g.releasing
	case <-t.done:
		return false
	}
	t.leases.Open(g.applied.Load().leasePrefixes)
	return true
}

// gate passes calls through the lease table (CL4). It answers those that are blocked completely, and
// returns the others with the ticket of the last.
func (g *Group) gate(t *leadership, calls []*writeCall) (admitted []*writeCall, ticket lease.Ticket) {
	admitted = calls[:0]
	for _, c := range calls {
		var own lease.Ticket
		if c.Indivisible {
			c.blocked, own = t.leases.AdmitAll(c.Ops)
		} else {
			c.blocked, own = t.leases.Admit(c.Ops)
		}
		if ticket = max(ticket, own); c.proposed() > 0 {
			admitted = append(admitted, c)
			continue
		}
		g.queue.release([]*writeCall{c})
		c.move(phaseBusy, phaseProposed)
		c.answer(nil, g.applied.Load().version)
	}
	return admitted, ticket
}

// releaseLeases removes the shard's lease prefixes before slots leave it (CL8), and gives up the
// leader lease (LL4). The caller proposes its entry and then calls resume, which may be called again.
func (g *Group) releaseLeases(ctx context.Context, t *leadership) (resume func(), err error) {
	select {
	case g.releasing <- struct{}{}:
	case <-t.done:
		return nil, g.notServing()
	}
	unsuspend := t.leases.Suspend()
	resumeOwn := t.lease.Suspend()
	resume = sync.OnceFunc(func() {
		unsuspend()
		resumeOwn()
		<-g.releasing
	})
	if err = g.pollUntil(ctx, t, t.leases.Released); err == nil && !g.current(t) {
		err = g.notServing()
	}
	if err != nil {
		resume()
		return nil, kverr.New(kverr.Unavailable, "shard %d: its cache leases were not released: %w", g.shard, err)
	}
	return resume, nil
}

// offerLeasesBack tries briefly to remove the lease prefixes before a leadership transfer. If that
// fails, the next leader's grace period applies.
func (g *Group) offerLeasesBack(ctx context.Context, t *leadership) (resume func()) {
	resume = t.leases.Suspend()
	ctx, cancel := context.WithTimeout(ctx, transferReleaseTimeout)
	defer cancel()
	_ = g.pollUntil(ctx, t, t.leases.Released)
	return resume
}

// outwaitLeases waits until the leases of a shard that has lost its quorum have expired. The replica
// that takes over may not know their prefixes, so its grace period would not cover them. The same
// holds for a leader lease and its switch (LL3).
func outwaitLeases(ctx context.Context, shard shardmap.ShardID) error {
	if shard == shardmap.SystemShard {
		return nil
	}
	if err := clock.Sleep(ctx, max(lease.Hold, leaderlease.Hold)); err != nil {
		return fmt.Errorf("shard %d: wait for cache leases to expire: %w", shard, err)
	}
	return nil
}
