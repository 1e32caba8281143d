package recording

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// AuditEvery is the number of write intervals between routine audits.
	AuditEvery = 10
	// auditWithin bounds the audit at the end of Follow.
	auditWithin = time.Minute
)

// auditor checks that the changes Follow has written are restorable with the current key, and
// creates a backup whenever they are not. It has its own goroutine, so that the watch never waits.
type auditor struct {
	create func(context.Context, writing.Options) (*writing.Created, error)
	o      FollowOptions
	began  time.Time       // of the newest backup when Follow began, or of that moment if there was none
	recent *backup.Catalog // from the newest backup on
	all    *backup.Catalog // nil unless the last audit needed older objects

	head   atomic.Pointer[backup.Segment] // the last that was written; nil before the first
	needed atomic.Bool                    // a backup is known to be needed
	busy   atomic.Bool                    // that backup is being created
	passed atomic.Bool                    // an audit has found or created a backup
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
	for wait, last := AuditEvery*max(a.o.Every, a.o.AuditUnit), false; ; {
		select {
		case <-a.wake:
		case <-time.After(wait):
		case <-a.stop:
			last = true
		case <-ctx.Done():
		}
		err := a.ensure(ctx, creating)
		for err != nil && !permanent(err) && creating.Err() == nil {
			a.o.Notef("the recorded changes may not be restorable yet: %v; retrying", err)
			select {
			case <-time.After(TryAgain):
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
	_, conflict := errors.AsType[*writing.KeyConflictError](err)
	return conflict || kverr.IsDenial(err)
}

// ensure runs one audit.
func (a *auditor) ensure(ctx, creating context.Context) error {
	head := a.head.Load() // before listing, so that the catalog has all segments up to it
	if head == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	if !a.needed.Load() {
		if ok, err := a.restorable(ctx, backup.PositionOf(head.To), head.Timeline); ok || err != nil {
			a.passed.CompareAndSwap(false, ok)
			return err
		}
	}
	a.busy.Store(true)
	defer a.busy.Store(false)
	a.needed.Store(false)
	o := a.o.Options
	o.Timeline = cmp.Or(a.head.Load(), head).Timeline
	made, err := a.create(creating, o)
	if err != nil {
		a.needed.Store(true)
		return err
	}
	a.passed.Store(true)
	a.o.Notef("created backup %s: point-in-time recovery is possible from now on", made.ID)
	return nil
}

// checkKey refuses a key that the user has chosen and that a backup has since replaced.
func (a *auditor) checkKey(ctx context.Context) error {
	if err := a.refreshRecent(ctx); err != nil {
		return err
	}
	key, h := a.o.Keyring.Key.ToKey, a.recent.History(a.o.ClusterID)
	if !a.o.Keyring.Explicit || len(h.Backups) == 0 || h.Backups[0].ToKey == key {
		return nil
	}
	if a.o.Schedule == nil {
		var err error
		if h, err = backup.LoadHistory(ctx, a.recent.From, a.o.ClusterID); err != nil {
			return err
		}
	}
	if h.Retired(key) {
		return &writing.KeyConflictError{Backup: h.Backups[0]}
	}
	return nil
}

func (a *auditor) refreshRecent(ctx context.Context) error {
	if s := a.o.Schedule; s != nil {
		return a.recent.RefreshSince(ctx, cmp.Or(s.Latest(), a.began))
	}
	earlier, err := backup.FindPrecedent(ctx, a.recent.From, a.o.ClusterID, a.o.Now())
	if err != nil {
		return err
	}
	since := a.o.Now()
	if m := earlier.Newest; m != nil {
		since = backup.MinTime(m.Time, backup.TimeInID(m.ID))
	}
	return a.recent.RefreshSince(ctx, since)
}

// finding is the result of an audit.
type finding struct {
	broken bool      // no backup leads to the head
	since  time.Time // of the gap; zero if it is unknown
	oldKey bool      // some do, but none with the current key alone
}

// restorable reports whether head can be restored with the current key, and warns if not. The newest backup
// usually shows that. Otherwise an older one may, unless a schedule is there to create a new one.
func (a *auditor) restorable(ctx context.Context, head backup.Position, timeline int) (bool, error) {
	if err := a.refreshRecent(ctx); err != nil {
		return false, err
	}
	found, err := a.audit(a.recent, head, timeline)
	switch {
	case err != nil:
	case found == finding{} || a.o.Schedule != nil:
		a.all = nil
	default:
		a.all = cmp.Or(a.all, &backup.Catalog{From: a.recent.From})
		if err = a.all.Refresh(ctx); err == nil {
			found, err = a.audit(a.all, head, timeline)
		}
	}
	switch {
	case err != nil:
		return false, err
	case found.broken:
		a.needed.Store(true)
		a.o.gap(found.since, "warning: the recorded changes cannot be restored, because their backup or earlier changes are missing or damaged; creating a new backup")
	case found.oldKey:
		a.o.Notef("restoring the newest changes depends on data written before the encryption key changed; creating a new backup")
	}
	return found == finding{}, nil
}

func (a *auditor) audit(c *backup.Catalog, head backup.Position, timeline int) (finding, error) {
	h := c.History(a.o.ClusterID)
	v := h.Survey()
	backups := slices.DeleteFunc(slices.Clone(v.Restorable), func(m *backup.Manifest) bool { return m.Timeline < timeline })
	if !slices.ContainsFunc(backups, func(m *backup.Manifest) bool { return head.Within(v.Usable.From(m).At) }) {
		var gap backup.Interval
		if len(backups) > 0 {
			gap = v.GapAfter(backups[0], v.Usable.From(backups[0]))
		}
		return finding{broken: true, since: gap.From}, nil
	}
	key, err := a.o.Keyring.Update(h.Backups[0])
	if err != nil {
		return finding{}, err
	}
	withKey := h.Walker(time.Time{}, func(s *backup.Segment) bool { return h.Usable(s) && (s.ToKey == key.ToKey || len(s.Packs) == 0) })
	for _, m := range backups {
		if (m.ToKey == key.ToKey || m.ToKey == "" && m == h.Backups[0]) && head.Within(withKey.From(m).At) {
			return finding{}, nil
		}
	}
	return finding{oldKey: true}, nil
}
