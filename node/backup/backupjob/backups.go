package backupjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// The pause after a failed backup doubles from minRetry to maxRetry, or to the schedule's interval.
	minRetry = 2 * time.Second
	maxRetry = 5 * time.Minute
	// verifyEvery is how often the last backup is checked while the next one is not due.
	verifyEvery = time.Hour
	// aloneFor is how many backups the runner writes alone after one whose writers' packs it did not see.
	aloneFor = 10
)

var errOvertaken = errors.New("the recording of changes needs a newer backup")

// backUp creates and verifies backups until ctx ends. Missed backups are not made up for.
func (r *runner) backUp(ctx context.Context) {
	every := micros(r.entry.GetSchedule().GetEveryUs())
	if r.entry.GetSchedule().GetContinuous() && r.Latest().IsZero() {
		// The recording must begin before the first backup (BS7), but its failure must not prevent backups.
		pause(ctx, r.segmentInterval(), r.started)
		// A recording that begins creates its own backup, which makes a regular one unnecessary.
		r.awaitOtherBackup(ctx)
	}
	retries := backoff.Policy{First: minRetry, Longest: min(every, maxRetry)}
	for failures := 0; ctx.Err() == nil; {
		if r.replaced() { // its data must get no new dates, and must not be pruned
			pause(ctx, followRetry, nil)
		} else if wait := r.untilDue(every); wait > 0 {
			if pause(ctx, min(wait, verifyEvery), nil); wait > verifyEvery {
				r.verifyLast(ctx, wait-verifyEvery)
			}
		} else if _, err := r.create(ctx, r.options(), false); errors.Is(err, errOvertaken) {
			r.awaitOtherBackup(ctx)
		} else if err != nil {
			unreachable := errors.Is(err, kverr.Unavailable) && !errors.Is(err, locations.ErrStoreFails)
			if !unreachable && !errors.Is(err, errNoMarker) && !errors.Is(err, errNoResponse) {
				wake.Up(r.pruning) // the location may be full, which every store reports differently
			}
			failures++
			pause(ctx, retries.Pause(failures), nil)
		} else {
			failures = 0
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

// Create implements backup.Schedule. The recording waits for this backup, so it is urgent.
func (r *runner) Create(ctx context.Context, o writing.Options) (*writing.Created, error) {
	return r.create(ctx, o, true)
}

// create runs one backup at a time. An urgent one does not yield to clients, and interrupts one that does.
func (r *runner) create(ctx context.Context, o writing.Options, urgent bool) (*writing.Created, error) {
	if err := r.takeTurn(ctx, urgent); err != nil {
		return nil, err
	}
	defer func() { <-r.creating }()
	yield := r.timeToYield()
	if urgent || yield == 0 {
		return r.attempt(ctx, o, 0)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		select {
		case <-r.overtaking:
			cancel(errOvertaken)
		case <-ctx.Done():
		}
	})
	made, err := r.attempt(ctx, o, yield)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return made, nil
}

// takeTurn fills r.creating unless it fails.
func (r *runner) takeTurn(ctx context.Context, urgent bool) error {
	var overtaking chan<- struct{}
	if urgent {
		overtaking = r.overtaking
	}
	for {
		select {
		case r.creating <- struct{}{}:
			return nil
		case overtaking <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// awaitOtherBackup waits for a backup that the recording may be creating, which usually replaces the regular one.
func (r *runner) awaitOtherBackup(ctx context.Context) {
	pause(ctx, minRetry, nil) // so that it has its turn first
	if r.takeTurn(ctx, false) == nil {
		<-r.creating
		wake.Up(r.pruning)
	}
}

// timeToYield returns how long a regular backup that starts now may take because it yields to clients. It is to
// end half an interval after it was due, so that the next one can start on time.
func (r *runner) timeToYield() time.Duration {
	p, _ := r.report()
	if p.GetLast() == nil || p.GetFailures()[taskBackup] != "" || !r.usesWriters() {
		return 0
	}
	every := micros(r.entry.GetSchedule().GetEveryUs())
	late := max(0, r.since(p.GetLast().GetUnixUs())-every)
	return max(0, every/2-late)
}

// usesWriters reports false if the runner would not see the parts that other nodes write.
func (r *runner) usesWriters() bool {
	return r.aloneLeft == 0
}

// attempt creates a backup and records the result.
func (r *runner) attempt(ctx context.Context, o writing.Options, yield time.Duration) (made *writing.Created, err error) {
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
	if made, err = r.createWithWriters(ctx, to, o, yield); err != nil {
		return nil, err
	}
	took := r.o.Clock.Mono() - began
	last := &adminv1.ScheduledBackup{Id: made.ID, UnixUs: made.Time.UnixMicro(), DurationUs: took.Microseconds(), Encrypted: made.ToKey != ""}
	last.Records, last.Bytes, _ = made.Totals()
	r.o.Logger.Info("created a scheduled backup", "id", made.ID, "records", last.Records, "written_bytes", made.Written, "took", took)
	r.update(func(p *adminv1.BackupProgress) { p.Last = last })
	return made, nil
}

// createWithWriters has the nodes write their own parts, if they can.
func (r *runner) createWithWriters(ctx context.Context, to locations.Storage, o writing.Options, yield time.Duration) (*writing.Created, error) {
	if r.usesWriters() {
		marker, err := writing.MarkForWriters(ctx, to, r.o.Random)
		if err != nil {
			return nil, err
		}
		defer r.dismissWriters(ctx, to, marker)
		o.Writers = &writing.Writers{
			Location: r.entry.GetSchedule().GetLocation(), Marker: marker, Connect: r.connectToWriter, Lease: r.leaseLeft, YieldFor: yield,
		}
	}
	if r.aloneLeft > 0 {
		r.aloneLeft--
		r.warnOfWritingAlone()
	}
	made, err := writing.Create(ctx, r.cluster(), to, o)
	if err == nil && made.Alone {
		r.aloneLeft = aloneFor
		r.warnOfWritingAlone()
	}
	return made, err
}

func (r *runner) warnOfWritingAlone() {
	r.o.Logger.Warn("this node writes the scheduled backups alone, which is slower, because it did not see the packs of other nodes; "+
		"check whether the location's mount caches listings or uploads late", "location", r.entry.GetSchedule().GetLocation(), "backups_left", r.aloneLeft)
}

// dismissWriters deletes their marker, and notes how long one that is cut off may take to notice (BS1).
func (r *runner) dismissWriters(ctx context.Context, in locations.Storage, marker string) {
	unmarkForWriters(ctx, in, marker)
	if isBucket(r.entry.GetSchedule().GetLocation()) {
		r.writersUntil = time.Now().Add(backup.WriterRecheck)
	}
}

// countRead leaves it to the next renewal of the lease to store the progress.
func (r *runner) countRead(bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.RunningBytes += int64(bytes)
}

// verifyLast forgets the last backup if it is no longer restorable, which makes the next one due.
// Otherwise that one is due after left.
func (r *runner) verifyLast(ctx context.Context, left time.Duration) {
	to, err := r.open(ctx)
	if err != nil {
		return // checkLocations reports it
	}
	p, _ := r.report()
	id := p.GetLast().GetId()
	m, err := backup.Load(ctx, to, id)
	if err == nil {
		err = m.Verify(ctx, to, r.claimReading(m, left), func(int) {})
	}
	if _, damaged := errors.AsType[*locations.DamagedError](err); damaged || errors.Is(err, fs.ErrNotExist) {
		r.update(func(p *adminv1.BackupProgress) { p.Last = nil })
	}
	if err != nil {
		r.conclude(ctx, taskBackup, fmt.Errorf("verify backup %s: %w", id, err))
	}
}

// claimReading reports whether it is time to read the packs of the last backup. Each backup checks its own,
// so this is for the days without one. A large backup is too much for one node, and waits for the next.
func (r *runner) claimReading(m *backup.Manifest, left time.Duration) bool {
	checked := max(m.Checked.UnixMicro(), r.readUs)
	if m.Large() || left < writing.TrustedFor || r.since(checked) < writing.TrustedFor {
		return false
	}
	r.readUs = r.now().UnixMicro()
	return true
}
