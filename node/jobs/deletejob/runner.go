package deletejob

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/tokenbucket"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/node/control/registry"
)

const (
	checkInterval = time.Second
	// saveInterval is long, because a lost position costs only a scan, and the disks may be full.
	saveInterval = 10 * time.Second
)

// ending is a reason for which a job ends. After any other error, it waits for its next runner.
type ending struct {
	state adminv1.DeleteJobState
	cause error
}

func (e ending) Error() string { return e.state.String() }

func failure(cause error) error { return ending{adminv1.DeleteJobState_DELETE_JOB_STATE_FAILED, cause} }

var errEnded = errors.New("the job has already ended")

// runner runs one job for as long as this node leads the system shard.
type runner struct {
	o        *Options
	id       string
	adopted  *peerv1.DeleteJobRecord // never modified
	canceled chan error
	done     chan struct{}
	rate     *tokenbucket.Bucket // of deleted keys; nil if the job has no rate
	began    time.Time           // the origin of its time

	mu           sync.Mutex
	parts        []part
	deleted      uint64
	skipped      uint64
	undercounted bool
	unsaved      error // why the job waits for the system shard
	refused      error // why it waits for this node to serve again
}

func newRunner(o *Options, record *peerv1.DeleteJobRecord) *runner {
	perSecond := float64(record.Job.GetSpec().GetRate())
	r := &runner{
		o: o, id: record.Job.Id, adopted: record, canceled: make(chan error, 1), done: make(chan struct{}),
		deleted: record.Job.Deleted, skipped: record.Job.GetSkipped(), undercounted: record.Job.Undercounted,
		rate: tokenbucket.New(perSecond, perSecond*stepTime.Seconds()/2, 0), began: time.Now(),
	}
	for _, p := range record.Parts {
		r.parts = append(r.parts, part{slots: slotsOf(p), version: p.Version})
	}
	return r
}

func (r *runner) cancel(user string) {
	cause := kverr.New(kverr.Conflict, "it was canceled by %s", cmp.Or(user, "a client"))
	select {
	case r.canceled <- ending{adminv1.DeleteJobState_DELETE_JOB_STATE_CANCELED, cause}:
	default: // by somebody else too
	}
}

func (r *runner) run(ctx context.Context) {
	err := r.check(ctx)
	if err == nil && !r.adopted.Job.Undercounted { // so that a successor knows that the job has run
		err = r.insist(ctx, r.checkpoint())
	}
	if err == nil {
		err = r.supervise(ctx)
	}
	end, ends := errors.AsType[ending](err)
	if !ends {
		r.o.Logger.Debug("a delete job has lost its coordinator", "job", r.id, "error", err)
		return
	}
	job := r.record().Job
	job.State, job.Error, job.EndedUs = end.state, wire.ErrorToProto(end.cause), r.o.Clock.WallMicros()
	if r.insist(ctx, &peerv1.DeleteJobRecord{Job: job}) == nil {
		r.o.Logger.Info("a delete job has ended", "job", r.id, "deleted", job.Deleted, "error", end.cause)
	}
}

// supervise runs the parts, and returns why they have stopped. No step is in flight by then.
func (r *runner) supervise(ctx context.Context) error {
	if len(r.canceled) > 0 {
		return <-r.canceled
	}
	running, stop := context.WithCancel(ctx)
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		fanout.Each(fanout.AtOnce, r.adopted.Parts, func(i int, _ *kvv1.ArcVersion) { r.runPart(ctx, running, &r.parts[i]) })
	}()
	defer func() {
		stop()
		<-finished
	}()
	check, save, saved := time.Tick(checkInterval), time.Tick(saveInterval), r.checkpoint()
	for {
		select {
		case err := <-r.canceled:
			return err
		case <-finished:
			return cmp.Or[error](ctx.Err(), r.check(ctx), ending{state: adminv1.DeleteJobState_DELETE_JOB_STATE_DONE})
		case <-check:
			if err := r.check(ctx); err != nil {
				return err
			}
		case <-save:
			if now := r.checkpoint(); !proto.Equal(now, saved) && r.save(ctx, now) == nil { // or the next tick retries
				saved = now
			}
		}
	}
}

// check returns nil if this node may continue the job (DJ3, DJ4).
func (r *runner) check(ctx context.Context) error {
	system, err := r.o.Lead()
	if err != nil {
		return err
	}
	if jobs, err := readTable(ctx, system); !isRunning(jobs.find(r.id)) {
		return cmp.Or(err, errEnded)
	}
	// A repair can undo deletes or, in the system shard, a cancellation.
	repair, err := registry.LastRepair(system.Scan)
	if err != nil {
		return err
	}
	if repair > r.adopted.LastRepair || r.o.SystemShard().MemberEpoch >= r.adopted.SystemMemberEpoch+recovery.Margin {
		return failure(kverr.New(kverr.Conflict, "a shard was recovered or recreated; check the range and start a new job"))
	}
	job := r.adopted.Job
	if _, err = authorize(access.With(ctx, access.Forwarded(job.User)), r.o.Guard, job.Spec); kverr.IsDenial(err) {
		return failure(errNoPermission)
	}
	if errors.Is(err, kverr.WrongCluster) {
		return failure(kverr.New(kverr.Conflict, "the cluster is no longer the primary; repeat the delete on the one that is"))
	}
	if err != nil && !kverr.IsTransient(err) {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused = err // such as an expired lease, for which the shards' leaders refuse the steps too
	return nil
}

// errNoPermission replaces the gate's refusal, whose key must not appear in the status.
var errNoPermission = kverr.New(kverr.Denied, "its user may no longer read and write the range")

// checkpoint returns the progress to save. Whoever resumes from it does not know what was deleted afterward.
func (r *runner) checkpoint() *peerv1.DeleteJobRecord {
	record := r.record()
	record.Job.Undercounted = true
	return record
}

// insist retries a save for as long as this node leads.
func (r *runner) insist(ctx context.Context, record *peerv1.DeleteJobRecord) error {
	for {
		err := r.save(ctx, record)
		r.mu.Lock()
		r.unsaved = err
		r.mu.Unlock()
		if err == nil || errors.Is(err, kverr.NotLeader) || clock.Sleep(ctx, checkInterval) != nil {
			return err
		}
	}
}

func (r *runner) save(ctx context.Context, record *peerv1.DeleteJobRecord) error {
	system, err := r.o.Lead()
	if err != nil {
		return err
	}
	return changeTable(ctx, system, func(t table) (table, error) { return t.update(record), nil })
}

// record returns the job with its progress.
func (r *runner) record() *peerv1.DeleteJobRecord {
	record := proto.CloneOf(r.adopted)
	r.mu.Lock()
	defer r.mu.Unlock()
	job := record.Job
	record.Parts, job.Deleted, job.Undercounted, job.SlotsDone = nil, r.deleted, r.undercounted, job.Slots
	if job.Skipped != nil {
		job.Skipped = new(r.skipped)
	}
	for _, p := range r.parts {
		if p.slots.Valid() {
			record.Parts = append(record.Parts, newPart(p.slots, p.version))
			job.SlotsDone -= uint32(p.slots.Len())
		}
	}
	return record
}

// status adds what slows the job down at the moment.
func (r *runner) status() *adminv1.DeleteJob {
	job := r.record().Job
	r.mu.Lock()
	defer r.mu.Unlock()
	job.Yielding, job.Error = r.loadLocked() > 0, wire.ErrorToProto(cmp.Or(r.unsaved, r.refused))
	for _, p := range r.parts {
		job.Error = cmp.Or(job.Error, wire.ErrorToProto(p.obstacle))
	}
	return job
}
