package backupjob

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// The pause after a failed backup doubles from minRetry to maxRetry, or to the schedule's interval.
	minRetry = 2 * time.Second
	maxRetry = 5 * time.Minute
	// verifyEvery is how often the last backup is checked while the next one is not due.
	verifyEvery = time.Hour
	// Pruning reads every manifest, so it runs only prunesPerPeriod times per retention period, but
	// at least daily.
	prunesPerPeriod = 24
	// After a failure, pruning waits pruneBackoff times as long as the attempt has delayed the backups.
	pruneBackoff = 10
)

// backUp creates, verifies and prunes backups until ctx ends. Missed backups are not made up for.
func (r *runner) backUp(ctx context.Context) {
	every := micros(r.entry.GetSchedule().GetEveryUs())
	for retry := minRetry; ctx.Err() == nil; {
		if wait := r.untilDue(every); wait > 0 {
			if pause(ctx, min(wait, verifyEvery), nil); wait > verifyEvery {
				r.verifyLast(ctx)
			}
		} else if _, err := r.Create(ctx, r.options()); err != nil {
			if !errors.Is(err, kverr.Unavailable) && !errors.Is(err, errNoMarker) && !errors.Is(err, errNoResponse) {
				r.prune(ctx) // the location may be full, which every store reports differently
			}
			pause(ctx, retry, nil)
			retry = max(minRetry, min(2*retry, every, maxRetry))
		} else {
			retry = minRetry
			r.prune(ctx)
		}
	}
}

func (r *runner) untilDue(every time.Duration) time.Duration {
	p, _ := r.report()
	if p.GetLast() == nil || p.GetFailures()[taskBackup] != "" {
		return 0
	}
	return every - r.since(p.GetLast().GetUnixUs())
}

// since returns the distance to a recorded time. A time far in the future comes from a wrong clock,
// and must not postpone anything.
func (r *runner) since(unixMicros int64) time.Duration {
	return micros(r.now().UnixMicro() - unixMicros).Abs()
}

// Create implements backup.Schedule.
func (r *runner) Create(ctx context.Context, o backup.Options) (made *backup.Created, err error) {
	select {
	case r.creating <- struct{}{}:
		defer func() { <-r.creating }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() {
		if r.conclude(ctx, taskBackup, err); errors.Is(err, kverr.Unavailable) {
			r.unavailable.Add(1)
		} else {
			r.unavailable.Store(0)
		}
	}()
	to, err := r.open(ctx)
	if err != nil {
		return nil, err
	}
	began := r.o.Clock.Mono()
	r.update(func(p *adminv1.BackupProgress) { p.RunningSinceUs = r.now().UnixMicro() })
	defer r.update(func(p *adminv1.BackupProgress) { p.RunningSinceUs = 0 })
	if made, err = backup.Create(ctx, r.cluster(), to, o); err != nil {
		return nil, err
	}
	took := r.o.Clock.Mono() - began
	last := &adminv1.ScheduledBackup{Id: made.ID, UnixUs: made.Time.UnixMicro(), DurationUs: took.Microseconds(), Encrypted: made.ToKey != ""}
	last.Records, last.Bytes, _ = made.Totals()
	r.o.Logger.Info("created a scheduled backup", "id", made.ID, "records", last.Records, "written_bytes", made.Written, "took", took)
	r.update(func(p *adminv1.BackupProgress) { p.Last = last })
	return made, nil
}

// verifyLast forgets the last backup if it is no longer restorable, which makes the next one due.
func (r *runner) verifyLast(ctx context.Context) {
	to, err := r.open(ctx)
	if err != nil {
		return // checkLocations reports it
	}
	p, _ := r.report()
	id := p.GetLast().GetId()
	m, err := backup.Load(ctx, to, id)
	if err == nil {
		err = m.Verify(ctx, to, false, func(int) {})
	}
	if _, damaged := errors.AsType[*backup.DamagedError](err); damaged || errors.Is(err, fs.ErrNotExist) {
		r.update(func(p *adminv1.BackupProgress) { p.Last = nil })
	}
	if err != nil {
		r.conclude(ctx, taskBackup, fmt.Errorf("verify backup %s: %w", id, err))
	}
}

// prune removes expired backups if that is due.
func (r *runner) prune(ctx context.Context) {
	keep := micros(r.entry.GetSchedule().GetKeepUs())
	if p, _ := r.report(); keep == 0 || r.since(p.GetPrunedUs()) < min(keep/prunesPerPeriod, 24*time.Hour) {
		return
	}
	removed, began := 0, r.o.Clock.Mono()
	if began < r.pruneAfter {
		return
	}
	to, err := r.open(ctx)
	if err == nil {
		removed, err = backup.Expire(ctx, to, r.o.Map().ClusterID(), keep, r.now())
	}
	if r.conclude(ctx, taskPrune, err); err == nil {
		r.o.Logger.Info("pruned the scheduled backups", "removed", removed)
		r.update(func(p *adminv1.BackupProgress) { p.PrunedUs = r.now().UnixMicro() })
	} else {
		now := r.o.Clock.Mono()
		r.pruneAfter = now + pruneBackoff*(now-began)
	}
}

// pruneIfKeepChanged makes pruning due in next if its progress stems from another retention period.
func pruneIfKeepChanged(was, next *peerv1.BackupJob) {
	if was.GetSchedule().GetKeepUs() != next.GetSchedule().GetKeepUs() {
		next.Progress.PrunedUs = 0
	}
}
