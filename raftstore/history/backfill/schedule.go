package backfill

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// This file starts transfers and records their outcomes.

const (
	// checkEvery is how late a gap may be noticed if nobody waits for it.
	checkEvery = 5 * time.Second
	// maxTransfers bounds the pages that a node holds in memory.
	maxTransfers = 4
)

// Run fetches history until ctx ends.
func (f *Filler) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	check := time.NewTicker(checkEvery)
	defer check.Stop()
	var retry <-chan time.Time
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case <-check.C:
			f.reopenSearches()
		case <-f.wanted:
		case <-retry:
		}
		retry = nil
		if pause := f.startTransfers(ctx, &running); pause < checkEvery {
			retry = time.After(pause)
		}
	}
}

// reopenSearches makes every replica look for gaps again, and forgets those that have stopped.
func (f *Filler) reopenSearches() {
	f.mu.Lock()
	defer f.mu.Unlock()
	runs := make(map[shardmap.ReplicaID]bool)
	for _, r := range f.opts.Replicas.All() {
		runs[r.ID] = true
		f.searchLocked(r).settled = false
	}
	maps.DeleteFunc(f.searches, func(id shardmap.ReplicaID, s *search) bool { return !runs[id] && s.transfer == nil })
}

func (f *Filler) searchLocked(r Replica) *search {
	if f.searches[r.ID] == nil {
		f.searches[r.ID] = &search{sources: make(map[shardmap.Replica]*source), settled: true}
	}
	return f.searches[r.ID]
}

func (f *Filler) leadsLocked(r Replica, s *search) []lead {
	if f.opts.Peers == nil {
		return nil
	}
	return s.leads(r, f.opts.Files.Gaps(r.Record.Arc, r.Version), f.opts.Files.Stats().Damaged, time.Now())
}

// startTransfers gives the replicas turns, and returns the shortest pause that holds one back.
func (f *Filler) startTransfers(ctx context.Context, running *sync.WaitGroup) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	replicas, shortest := f.opts.Replicas.All(), checkEvery
	slices.SortStableFunc(replicas, func(a, b Replica) int { return cmp.Compare(f.searchLocked(a).turn, f.searchLocked(b).turn) })
	for _, r := range replicas {
		s := f.searchLocked(r)
		if s.settled || s.transfer != nil || !f.hasFreePeerLocked(r) {
			continue
		}
		leads := f.leadsLocked(r, s)
		s.settled = len(leads) == 0
		for _, l := range leads {
			if pause := l.source.readyIn(time.Now()); pause > 0 {
				shortest = min(shortest, pause)
			} else if f.transfers[l.source.Node] == nil {
				f.startLocked(ctx, running, s, &transfer{lead: l, receiver: r})
				break
			}
		}
	}
	return shortest
}

func (f *Filler) hasFreePeerLocked(r Replica) bool {
	return len(f.transfers) < maxTransfers && slices.ContainsFunc(r.Record.Replicas, func(m shardmap.Replica) bool {
		return m.ID != r.ID && f.transfers[m.Node] == nil
	})
}

func (f *Filler) startLocked(ctx context.Context, running *sync.WaitGroup, s *search, t *transfer) {
	ctx, t.cancel = context.WithCancel(ctx)
	t.began = time.Now()
	f.started++
	s.turn, s.transfer, f.transfers[t.source.Node] = f.started, t, t
	running.Go(func() {
		defer t.cancel()
		part, err := f.fetch(ctx, t)

		f.mu.Lock()
		defer f.mu.Unlock()
		if ctx.Err() == nil {
			f.noteOutcomeLocked(s, t, part, err)
		}
		s.transfer = nil
		delete(f.transfers, t.source.Node)
		close(f.ended)
		f.ended = make(chan struct{})
		wake.Up(f.wanted)
	})
}

func (f *Filler) noteOutcomeLocked(s *search, t *transfer, part history.Span, err error) {
	now := time.Now()
	switch {
	case err == nil || errors.Is(err, history.ErrNoRoom):
		t.source.pause = 0
		s.fetched.add(part, now)
		s.bytes += t.bytes.Load()
	case errors.Is(err, errLacksGap):
		t.source.pause = 0
		t.source.lacks.add(history.Span{Slots: t.gap.Slots, After: t.gap.UpTo - 1, UpTo: t.gap.UpTo}, now)
	default:
		f.failures.Add(1)
		reported := t.source.keepsFailing()
		t.source.noteFailure(t.began, now)
		if t.source.keepsFailing() && !reported {
			f.opts.Logger.Warn("cannot fetch missing history from another replica; retrying, but older watches cannot resume on this node meanwhile",
				"shard", t.receiver.Record.Shard, "node", t.source.Node.Short(), "missing", t.gap, "err", err)
		}
	}
}
