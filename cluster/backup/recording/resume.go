package recording

import (
	"cmp"
	"context"
	"errors"
	"io/fs"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/platform"
)

// resume chooses the key and finds out where an earlier Follow has ended.
func (f *follower) resume(ctx context.Context, cluster writing.Cluster) error {
	f.o.sync(ctx)
	earlier, err := backup.FindPrecedent(ctx, f.to, f.o.ClusterID, f.o.Now())
	if err != nil {
		return err
	}
	f.auditor = &auditor{
		create: func(ctx context.Context, o writing.Options) (*writing.Created, error) {
			return writing.Create(ctx, cluster, f.to, o)
		},
		recent: &backup.Catalog{From: f.to}, began: f.o.Now(),
		wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan error, 1),
	}
	if s := f.o.Schedule; s != nil {
		f.auditor.create = s.Create
	}
	if earlier.Newest != nil {
		f.auditor.began = earlier.Newest.Time
	}
	segments, err := backup.ListOwn(ctx, f.to, locations.SegmentPrefix)
	if err != nil {
		return err
	}
	f.newest.inLocation = len(segments)
	last, err := backup.LastSegmentAmong(ctx, f.to, segments, f.o.ClusterID)
	if err != nil {
		return err
	}
	last = cmp.Or(last, &backup.Segment{})
	if f.o.Keyring, err = writing.NewKeyring(ctx, f.to, f.o.Options, earlier, last.ToKey); err != nil {
		return err
	}
	f.auditor.o = f.o
	if err := f.auditor.checkKey(ctx); err != nil {
		return err
	}
	f.continueAfter(last)
	f.timeline = max(last.Timeline, earlier.Timeline())
	return nil
}

// errRewound ends a watch whose follower has returned to a stored position.
var errRewound = errors.New("the location lacks the newest changes; recording them again")

// rewindIfLost returns to the location's last segment if the one that was written last is not there.
// That happens when a file system is mounted again over the directory that has taken its place.
func (f *follower) rewindIfLost(ctx context.Context) error {
	if f.previous == "" {
		return nil
	}
	if _, err := backup.LoadSegment(ctx, f.to, f.previous); !errors.Is(err, fs.ErrNotExist) && !locations.IsDamage(err) {
		return err
	}
	last, err := backup.FindLastSegment(ctx, f.to, f.o.ClusterID)
	if last == nil {
		return err
	}
	f.continueAfter(last)
	f.auditor.head.Store(nil)
	return errRewound
}

// writeError is a failure to store a segment.
type writeError struct{ error }

func (e writeError) Unwrap() error { return e.error }

// transient reports whether Follow waits for the cause of an error to pass. File systems and stores
// report outages in many ways, so in a location that has worked, anything but a refusal counts as one.
// A schedule gets those errors instead, because it shows them in its status before it retries.
func (f *follower) transient(err error) bool {
	if errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOverloaded) {
		return true
	}
	_, writing := errors.AsType[writeError](err)
	refused := permanent(err) || errors.Is(err, kverr.Invalid) || platform.IsNoSpace(err)
	return writing && !refused && f.stored && f.o.Schedule == nil
}
