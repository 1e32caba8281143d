package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// auditEvery is the number of write intervals between routine audits, which list every object.
	auditEvery = 10
	// auditWithin bounds the audit at the end of Follow.
	auditWithin = time.Minute
)

// auditor checks that the changes Follow has written are restorable with the current key, and
// creates a backup whenever they are not. It has its own goroutine, so that the watch never waits.
type auditor struct {
	create  func(context.Context, Options) (*Created, error)
	catalog *Catalog
	o       FollowOptions

	head   atomic.Pointer[Segment] // the last that was written; nil before the first
	needed atomic.Bool             // a backup is known to be needed
	busy   atomic.Bool             // that backup is being created
	passed atomic.Bool             // an audit has found or created a backup
	wake   chan struct{}
	stop   chan struct{} // closed to request the final audit
	done   chan error    // receives the result of run
}

// hasBackup reports false before the first audit has passed, and while the changes wait for a backup.
func (a *auditor) hasBackup() bool {
	return a.passed.Load() && !a.needed.Load() && !a.busy.Load()
}

// request schedules an audit.
func (a *auditor) request() { wake.Up(a.wake) }

// run audits until it is stopped or meets a permanent error. creating, a child of ctx, ends
// backups and retries but not checks.
func (a *auditor) run(ctx, creating context.Context) error {
	for wait, last := auditEvery*max(a.o.Every, a.o.AuditUnit), false; ; {
		select {
		case <-a.wake:
		case <-time.After(wait):
		case <-a.stop:
			last = true
		case <-ctx.Done():
		}
		err := a.ensure(ctx, creating)
		for err != nil && !permanent(err) && creating.Err() == nil {
			a.o.note("the recorded changes may not be restorable yet: %v; retrying", err)
			select {
			case <-time.After(tryAgain):
				err = a.ensure(ctx, creating)
			case <-creating.Done():
			}
		}
		switch {
		case permanent(err):
			return fmt.Errorf("cannot keep the recorded changes restorable: %w", err)
		case err != nil: // not wrapped: it would pass for an interruption or a reason to retry
			return fmt.Errorf("cannot confirm that the recorded changes have a backup to be restored from (%v): restart this command, or create a backup", err)
		case last:
			return nil
		}
	}
}

func permanent(err error) bool {
	_, conflict := errors.AsType[*KeyConflictError](err)
	return conflict || errors.Is(err, kverr.Denied) || errors.Is(err, kverr.Unauthenticated)
}

// ensure runs one audit.
func (a *auditor) ensure(ctx, creating context.Context) error {
	head := a.head.Load() // before listing, so that the catalog has all segments up to it
	if head == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	if !a.needed.Load() {
		if ok, err := a.restorable(ctx, positionOf(head.To), head.Timeline); ok || err != nil {
			a.passed.CompareAndSwap(false, ok)
			return err
		}
	}
	a.busy.Store(true)
	defer a.busy.Store(false)
	a.needed.Store(false)
	o := a.o.Options
	o.timeline = cmp.Or(a.head.Load(), head).Timeline
	made, err := a.create(creating, o)
	if err != nil {
		a.needed.Store(true)
		return err
	}
	a.passed.Store(true)
	a.o.note("created backup %s: point-in-time recovery is possible from now on", made.ID)
	return nil
}

// restorable reports whether head can be restored with the current key, and warns if not.
func (a *auditor) restorable(ctx context.Context, head position, timeline int) (bool, error) {
	if err := a.catalog.refresh(ctx); err != nil {
		return false, err
	}
	h := a.catalog.history(a.o.ClusterID)
	backups := slices.DeleteFunc(h.restorable(), func(m *Manifest) bool { return m.Timeline < timeline })
	if !slices.ContainsFunc(backups, func(m *Manifest) bool { return head.within(h.after(m, time.Time{}).at) }) {
		a.needed.Store(true)
		var gap Interval
		if len(backups) > 0 {
			gap = h.gapAfter(backups[0], h.after(backups[0], time.Time{}))
		}
		a.o.gap(gap.From, "warning: the recorded changes cannot be restored, because their backup or earlier changes are missing or damaged; creating a new backup")
		return false, nil
	}
	key, err := a.o.keyring.update(h.backups[0])
	if err != nil {
		return false, err
	}
	usable := func(s *Segment) bool { return h.usable(s) && (s.ToKey == key.toKey || len(s.Packs) == 0) }
	for _, m := range backups {
		if (m.ToKey == key.toKey || m.ToKey == "" && m == h.backups[0]) && head.within(h.walk(m, time.Time{}, usable).at) {
			return true, nil
		}
	}
	a.o.note("restoring the newest changes depends on data written before the encryption key changed; creating a new backup")
	return false, nil
}
