package raftstore

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
)

// This file proposes the deletes of evicting quotas. They take the way of a client's deletes.

const (
	// evictBatch is how many deletes a nearly full disk still admits in one write.
	evictBatch = 512
	// leaseTimeout bounds the wait for cache leases. Other keys can go instead.
	leaseTimeout = 100 * time.Millisecond
	evictTimeout = time.Second
)

type evicter struct{ group *group.Group }

// remove implements usage.RemoveFunc.
func (e evicter) remove(ctx context.Context, deletes []state.Op) (removed []bool) {
	removed = make([]bool, len(deletes))
	var write holds.Write
	e.group.Locks().Holds().Await(&write, deletes, holds.MaxHold)
	defer e.group.Locks().Holds().Leave(&write)

	var free []int
	for i := range deletes {
		if !e.group.Locks().MustQueue(deletes[i : i+1]) { // no transaction has reserved the key
			free = append(free, i)
		}
	}
	leased := e.propose(ctx, deletes, free, removed)
	leases := e.group.Leases()
	if len(leased) == 0 || leases == nil {
		return removed
	}
	limited, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	for _, i := range leased {
		if leases.Wait(limited, &deletes[i]) != nil {
			break
		}
	}
	e.propose(ctx, deletes, leased, removed)
	return removed
}

// propose proposes the chosen deletes, and marks those that were applied. It returns those whose cache
// leases are being revoked.
func (e evicter) propose(ctx context.Context, deletes []state.Op, chosen []int, removed []bool) (leased []int) {
	for batch := range slices.Chunk(chosen, evictBatch) {
		done := make(chan []state.Result, 1)
		write := &replica.Write{Deadline: time.Now().Add(evictTimeout), Done: func(results []state.Result, _ uint64, _ error) {
			done <- slices.Clone(results)
		}}
		for _, i := range batch {
			write.Ops = append(write.Ops, deletes[i])
		}
		e.group.Propose(write)
		var results []state.Result
		select {
		case results = <-done:
		case <-ctx.Done():
		}
		if results == nil { // the shard takes no writes now, and the meter will choose the keys again
			return nil
		}
		for n, res := range results {
			removed[batch[n]] = res.Verdict == state.Applied
			if res.Verdict == replica.Blocked {
				leased = append(leased, batch[n])
			}
		}
	}
	return leased
}
