package leasetimers

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// One write revokes at most batchLeases leases, and ends before the one that would exceed batchBytes of keys
// with their overhead (LT4). That is about a thousand short keys.
const (
	batchLeases = 256
	batchBytes  = 64 << 10
)

// work takes one step for each namespace that needs it. What has failed is tried again at the next check.
func (s *shard) work(ctx context.Context) {
	ts := s.timers
	ts.mu.Lock()
	now := ts.now()
	needy := s.needy(now)
	scanned := s.scanned
	s.scanned = true // a merge during the scan resets it
	ts.mu.Unlock()

	progress := false
	for _, t := range needy {
		if err := s.serve(ctx, t, now); err != nil {
			name, _ := database.NamespaceOf(t.key)
			ts.o.Logger.Debug("the timers of leases have to wait", "namespace", name, "error", err)
		} else {
			progress = true
		}
	}
	var keys [][]byte
	var err error
	if !scanned {
		keys, err = s.findNamespaces(ctx)
	}

	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, key := range keys {
		s.tableOf(key)
	}
	s.scanned = s.scanned && err == nil
	s.working = false
	if progress || len(keys) > 0 && err == nil {
		ts.wakeUp()
	}
}

// serve does the next thing that a namespace needs. It expires only what was due before the confirmation (LT2).
func (s *shard) serve(ctx context.Context, t *table, due time.Duration) error {
	err := s.confirm(ctx, t)
	if err != nil && !errors.Is(err, mvcc.ErrUnready) {
		return err
	}
	s.timers.mu.Lock()
	now := s.timers.now() // it notices a pause since the confirmation
	unready := t.unready()
	t.stepping = unready && t.needsWork(now)
	stepping := t.stepping
	complete := t.complete()
	var doomed []mvcc.Lease
	if err == nil && !unready && complete && !s.timers.suspended.Load() {
		doomed = t.doom(due)
	}
	s.timers.mu.Unlock()
	switch {
	case stepping:
		return s.write(ctx, t, &mvcc.Step{}).err
	case unready || err != nil:
		return mvcc.ErrUnready
	case !complete:
		return s.list(ctx, t)
	case len(doomed) > 0:
		return s.expire(ctx, t, doomed)
	}
	return nil
}

// list completes a table. Changes that pass its pages have reached the table by themselves.
func (s *shard) list(ctx context.Context, t *table) error {
	for next := (&mvcc.ListLeases{}); ; {
		page := s.read(ctx, t, replica.Linearizable, next)
		if page.err != nil {
			return page.err
		}
		s.timers.mu.Lock()
		now := s.timers.now()
		for _, l := range page.Leases {
			t.addListed(l, now)
		}
		if !page.More {
			t.revoked = nil
		}
		s.timers.mu.Unlock()
		if !page.More {
			return nil
		}
		next.From = page.Next
	}
}

// expire revokes the first of some leases, and as many more as one write has room for. The changes then take
// them out of the table.
func (s *shard) expire(ctx context.Context, t *table, doomed []mvcc.Lease) error {
	var batch []mvcc.Request
	size := 0
	for _, l := range doomed {
		keys := s.read(ctx, t, replica.Any, &mvcc.GetLease{ID: l.ID, Keys: true})
		if keys.err != nil {
			return keys.err
		}
		size += keys.Size()
		if len(batch) > 0 && (size > batchBytes || keys.More) {
			break
		}
		batch = append(batch, &mvcc.Revoke{ID: l.ID, Serial: l.Serial})
		if keys.More {
			break
		}
	}
	first := s.write(ctx, t, batch...)
	s.timers.mu.Lock()
	defer s.timers.mu.Unlock()
	t.stepping = first.More
	if l := t.timers[doomed[0].ID]; errors.Is(first.err, mvcc.ErrLeaseNotFound) && l != nil && l.isDoomed() {
		t.remove(l.ID) // it would otherwise hold up the others forever
	}
	return first.err
}
