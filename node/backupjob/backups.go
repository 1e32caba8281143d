package backupjob

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// The pause after a failed backup doubles from minRetry to maxRetry, or to the schedule's interval.
	minRetry = 2 * time.Second
	maxRetry = 5 * time.Minute
	// verifyEvery is how often the last backup is checked while the next one is not due.
	verifyEvery = time.Hour
)

// backUp creates and verifies backups until ctx ends. Missed backups are not made up for.
func (r *runner) backUp(ctx context.Context) {
	every := micros(r.entry.GetSchedule().GetEveryUs())
	if r.entry.GetSchedule().GetContinuous() && r.Latest().IsZero() {
		// The recording must begin before the first backup (BS7), but its failure must not prevent backups.
		pause(ctx, r.segmentInterval(), r.started)
	}
	for retry := minRetry; ctx.Err() == nil; {
		if r.replaced() { // its data must get no new dates, and must not be pruned
			pause(ctx, followRetry, nil)
		} else if wait := r.untilDue(every); wait > 0 {
			if pause(ctx, min(wait, verifyEvery), nil); wait > verifyEvery {
				r.verifyLast(ctx)
			}
		} else if _, err := r.Create(ctx, r.options()); err != nil {
			if !errors.Is(err, kverr.Unavailable) && !errors.Is(err, errNoMarker) && !errors.Is(err, errNoResponse) {
				wake.Up(r.pruning) // the location may be full, which every store reports differently
			}
			pause(ctx, retry, nil)
			retry = max(minRetry, min(2*retry, every, maxRetry))
		} else {
			retry = minRetry
			wake.Up(r.pruning)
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
	r.update(func(p *adminv1.BackupProgress) { p.RunningSinceUs, p.RunningBytes = r.now().UnixMicro(), 0 })
	defer r.update(func(p *adminv1.BackupProgress) { p.RunningSinceUs = 0 })
	o.Progress = r.countRead
	if made, err = r.createWithWriters(ctx, to, o); err != nil {
		return nil, err
	}
	took := r.o.Clock.Mono() - began
	last := &adminv1.ScheduledBackup{Id: made.ID, UnixUs: made.Time.UnixMicro(), DurationUs: took.Microseconds(), Encrypted: made.ToKey != ""}
	last.Records, last.Bytes, _ = made.Totals()
	r.o.Logger.Info("created a scheduled backup", "id", made.ID, "records", last.Records, "written_bytes", made.Written, "took", took)
	r.update(func(p *adminv1.BackupProgress) { p.Last = last })
	return made, nil
}

// createWithWriters has the nodes write their own parts, unless some of them may be too old for that.
func (r *runner) createWithWriters(ctx context.Context, to backup.Storage, o backup.Options) (*backup.Created, error) {
	if feature.NodeBackups.EnabledAt(r.o.Map().Level()) {
		marker, err := backup.MarkForWriters(ctx, to, r.o.Random)
		if err != nil {
			return nil, err
		}
		defer unmarkForWriters(ctx, to, marker)
		schedule := r.entry.GetSchedule()
		o.Writers = &backup.Writers{
			Location: schedule.GetLocation(), Marker: marker, Connect: r.connectToWriter, Lease: r.leaseLeft,
			YieldFor: micros(schedule.GetEveryUs()) / 2, // so that the next backup can start on time
		}
	}
	return backup.Create(ctx, r.cluster(), to, o)
}

// countRead leaves it to the next renewal of the lease to store the progress.
func (r *runner) countRead(bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.RunningBytes += int64(bytes)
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
