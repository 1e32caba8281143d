package backupjob

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/wake"
)

// The tasks of a schedule, as BackupProgress.Failures names them.
const (
	taskBackup  = "backup"
	taskChanges = "changes"
	taskPrune   = "prune"
	taskLease   = "lease" // only in a status
)

// flushTime is how long a runner that stops may take to save the last changes.
const flushTime = 2 * time.Second

var errLeaseExpired = errors.New("this node's lease on the backup schedule has expired")

// runner works for one schedule while the node holds the lease.
type runner struct {
	*Job
	entry    *peerv1.BackupJob // as of the start
	expires  atomic.Int64      // of the lease, by Clock.Boot, which also counts a suspension
	creating chan struct{}     // full during a backup
	pruning  chan struct{}     // wakes pruneWhenDue
	started  chan struct{}     // wakes backUp when the recording has stored a position
	aborted  context.Context   // ends flushTime after the tasks were asked to stop
	stop     func()            // returns when they have

	// unavailable counts the backups in a row that have failed with an error of that kind.
	unavailable atomic.Int32
	// overtaking interrupts a backup that yields to clients. Only such a backup receives from it.
	overtaking chan struct{}

	// These belong to whoever has filled creating.
	aloneLeft    int       // how many more backups the runner writes without the other nodes
	writersUntil time.Time // until when the writers of the last backup may still rely on its marker

	readUs int64 // when verifyLast last read the packs; it belongs to backUp

	mu       sync.Mutex
	progress *adminv1.BackupProgress
	cut      []byte
	// recordedAt is when the recording of changes last advanced or could begin, by Clock.Mono.
	recordedAt time.Duration
}

func startRunner(ctx context.Context, j *Job, entry *peerv1.BackupJob, expires time.Duration) *runner {
	r := &runner{
		Job: j, entry: entry, creating: make(chan struct{}, 1), pruning: make(chan struct{}, 1), started: make(chan struct{}, 1),
		progress: proto.CloneOf(entry.GetProgress()), cut: entry.GetCut(), recordedAt: j.o.Clock.Mono(), overtaking: make(chan struct{}),
	}
	r.expires.Store(int64(expires))
	forgetFuture(r.progress, j.now())
	if entry.GetSchedule().GetKeepUs() == 0 {
		delete(r.progress.Failures, taskPrune)
	}
	var tasks sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	aborted, abort := context.WithCancel(context.WithoutCancel(ctx))
	r.aborted, r.stop = aborted, func() {
		defer abort()
		defer time.AfterFunc(flushTime, abort).Stop()
		cancel()
		tasks.Wait()
		time.Sleep(time.Until(r.writersUntil)) // a successor may start as soon as the lease is given up (BS1)
	}
	if entry.GetSchedule().GetContinuous() {
		tasks.Go(func() { r.recordChanges(ctx) })
		tasks.Go(func() { r.watchRecording(ctx) })
	} else {
		r.progress.ChangesUntilUs, r.progress.Gaps = 0, nil
		delete(r.progress.Failures, taskChanges)
	}
	if entry.GetSchedule().GetKeepUs() != 0 {
		tasks.Go(func() { r.pruneWhenDue(ctx) })
	}
	tasks.Go(func() { r.backUp(ctx) })
	return r
}

func (r *runner) checkLease() error {
	_, err := r.leaseLeft()
	return err
}

func (r *runner) leaseLeft() (time.Duration, error) {
	left := time.Duration(r.expires.Load()) - r.o.Clock.Boot()
	if left <= 0 {
		return 0, errLeaseExpired
	}
	return left, nil
}

// open returns the location, which is usable only as long as the lease lasts (BS1) and the marker
// is there (BS5).
func (r *runner) open(ctx context.Context) (locations.Storage, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, checkTimeout, errNoResponse)
	defer cancel()
	to, err := r.openMarked(ctx, r.entry)
	return requireMarker(guarded{to, r.fence}, r.entry.GetSchedule().GetLocation(), r.entry.GetMarker()), err
}

// operationTimeout turns a hung file system into a failure, after which another node can take over.
const operationTimeout = 30 * time.Minute

func (r *runner) fence(ctx context.Context, operation func(context.Context) error) error {
	if err := errors.Join(ctx.Err(), r.checkLease()); err != nil {
		return err
	}
	return withOperationTimeout(ctx, operation)
}

func withOperationTimeout(ctx context.Context, operation func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	return operation(ctx)
}

func (r *runner) options() writing.Options {
	return writing.Options{
		Scheduled: true, Rate: r.entry.GetSchedule().GetRate(), RatePerNode: r.entry.GetSchedule().GetRatePerNode(), ToKey: r.o.ToKey,
		ClusterKeys: r.storedKeys,
		Note: func(format string, args ...any) {
			r.o.Logger.Info("backup schedule", "note", fmt.Sprintf(format, args...))
		},
	}
}

// update changes the progress or the cut, and has them stored soon.
func (r *runner) update(change func(*adminv1.BackupProgress)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(r.progress)
	wake.Up(r.poll)
}

func (r *runner) report() (progress *adminv1.BackupProgress, cut []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return proto.CloneOf(r.progress), r.cut
}

// conclude records the result of an attempt. An interruption is not a failure.
func (r *runner) conclude(ctx context.Context, task string, err error) {
	switch {
	case err == nil:
		r.update(func(p *adminv1.BackupProgress) { delete(p.Failures, task) })
	case ctx.Err() == nil:
		if errors.Is(err, writing.ErrKeyNeeded) {
			err = fmt.Errorf("%w; set %s on all nodes, or choose another location", err, EnvToKey)
		}
		r.o.Logger.Warn("a task of the backup schedule has failed and will be retried", "task", task, "error", summary(err))
		r.update(func(p *adminv1.BackupProgress) {
			proto.Merge(p, &adminv1.BackupProgress{Failures: map[string]string{task: summary(err)}})
		})
	}
}

// failing reports whether a task has failed or the marker is missing, and no backup is in progress.
func (r *runner) failing() bool {
	p, _ := r.report()
	return (len(p.GetFailures()) > 0 || r.missesMarker(r.entry)) && p.GetRunningSinceUs() == 0
}
