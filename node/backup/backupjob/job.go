package backupjob

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// Controller gives access to the system shard on its leader.
type Controller interface {
	Lead() (catalog.Catalog, error)
	RecordEvent(context.Context, catalog.Catalog, *adminv1.Event)
}

// Cuts takes and releases backup snapshots of the cluster, and reads those of this node.
type Cuts interface {
	CreateCut(context.Context, *adminv1.CreateCutRequest) (*adminv1.CreateCutResponse, error)
	ReadCut(context.Context, *adminv1.ReadCutRequest) (*adminv1.ReadCutResponse, error)
	EndCut(context.Context, *adminv1.EndCutRequest) (*adminv1.EndCutResponse, error)
}

// Disk keeps the node's copy of the entry.
type Disk interface {
	LoadBackupJob() (*peerv1.BackupJob, error)
	SaveBackupJob(*peerv1.BackupJob) error
}

// Options configure a Job. All but Environment are required.
type Options struct {
	Environment
	Self       shardmap.NodeID
	Map        func() *shardmap.Map           // nil while the node has none
	Access     func() *peerv1.VersionedAccess // likewise
	Site       func() shardmap.Site
	RoleCheck  func() *adminv1.RoleCheck
	Controller Controller
	Disk       Disk
	Cuts       Cuts
	Status     func(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error)
	Audit      func(ctx context.Context, method string, req proto.Message) error // logs the arguments of a stream
	Budget     *bulk.Budget
	Urgent     func() bool // the backup that has a snapshot on this node must not yield to clients
	Pool       *peers.Pool
	Leaders    *leadersearch.Tracker
	Dial       peers.Dialer // connects as a node
	Clock      clock.Clock
	Clocks     Clocks
	Random     io.Reader
	Logger     *slog.Logger
}

// Job is one node's part in running the schedule.
type Job struct {
	o       Options
	clock   *backup.Clock
	worker  *writing.Worker
	held    atomic.Pointer[peerv1.BackupJob] // the newest entry seen; never modified
	lost    atomic.Pointer[loss]
	checked atomic.Pointer[verdict]
	// heldAt is when held last got another version, by Clock.Boot. Every renewal of the lease does that.
	heldAt atomic.Int64
	// refused is why the node could not store its claim to the lease, if that was the last thing it tried.
	refused atomic.Pointer[string]

	saving sync.Mutex // keeps an older copy from overwriting a newer one

	// Each of these wakes one of the loops.
	poll, check, save chan struct{}
	flushes           chan chan<- struct{} // as in backup.FollowOptions
}

// New returns a job that knows the saved schedule. It starts nothing.
func New(o Options) *Job {
	j := &Job{o: o, poll: make(chan struct{}, 1), check: make(chan struct{}, 1), save: make(chan struct{}, 1)}
	j.flushes = make(chan chan<- struct{})
	saved, err := o.Disk.LoadBackupJob()
	if err != nil {
		o.Logger.Warn("the saved backup schedule cannot be used; waiting for a current copy", "error", err)
	}
	j.held.Store(saved)
	j.heldAt.Store(int64(o.Clock.Boot()))
	j.clock = backup.NewClock(o.Clock, j.readClocks)
	j.worker = j.newWorker()
	return j
}

// Run takes part in the schedule until ctx ends.
func (j *Job) Run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { j.saveCopies(ctx) })
	loops.Go(func() { j.checkLocations(ctx) })
	(&candidate{Job: j}).run(ctx)
}

// Held returns the node's copy of the entry, or nil. It must not be modified.
func (j *Job) Held() *peerv1.BackupJob { return j.held.Load() }

// offer replaces the node's copy if entry is newer.
func (j *Job) offer(entry *peerv1.BackupJob) {
	for was := j.Held(); entry.GetVersion() > was.GetVersion(); was = j.Held() {
		j.replace(was, entry)
	}
}

// replace makes entry the node's copy, provided that the copy is still was.
func (j *Job) replace(was, entry *peerv1.BackupJob) {
	if !j.held.CompareAndSwap(was, entry) {
		return
	}
	if was.GetVersion() != entry.GetVersion() {
		j.heldAt.Store(int64(j.o.Clock.Boot()))
	}
	changed := was == nil || !sameSchedule(was, entry)
	if changed {
		wake.Up(j.poll)
	}
	if changed || len(entry.GetProgress().GetFailures()) != len(was.GetProgress().GetFailures()) {
		wake.Up(j.check)
	}
	if changed || !slices.Equal(was.GetFormerLocations(), entry.GetFormerLocations()) || !proto.Equal(was.GetProgress().GetLast(), entry.GetProgress().GetLast()) {
		wake.Up(j.save)
	}
	if was.GetLease().GetRevision() != entry.GetLease().GetRevision() {
		wake.Up(j.save)
	}
}

func sameSchedule(a, b *peerv1.BackupJob) bool {
	return a.GetMarker() == b.GetMarker() && a.GetEncrypted() == b.GetEncrypted() && proto.Equal(a.GetSchedule(), b.GetSchedule())
}

func (j *Job) saveCopies(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-j.save:
		}
		if _, err := j.saveCopy(); err != nil {
			j.o.Logger.Warn("could not save a local copy of the backup schedule", "error", err)
		}
	}
}

func (j *Job) saveCopy() (*peerv1.BackupJob, error) {
	j.saving.Lock()
	defer j.saving.Unlock()
	entry := j.Held()
	return entry, j.o.Disk.SaveBackupJob(entry)
}

// Status returns this node's view of the schedule, or nil if there has never been one.
func (j *Job) Status() *adminv1.BackupStatus {
	entry := j.Held()
	if entry == nil {
		return nil
	}
	status := &adminv1.BackupStatus{Version: rank(entry), Schedule: entry.GetSchedule()}
	if status.Schedule == nil {
		return status
	}
	status.Progress, status.Runner = entry.GetProgress(), entry.GetRunner()
	status.Successor = j.o.Site().Successor
	status.RoleCheck = j.o.RoleCheck()
	last := status.Progress.GetLast()
	if j.lossOf(entry) != nil {
		status.Lost, status.Runner = true, ""
	}
	if j.o.Clock.Boot()-time.Duration(j.heldAt.Load()) >= leaseTime && status.Progress != nil {
		status.Runner, status.Progress = "", proto.CloneOf(status.Progress)
		status.Progress.RunningSinceUs = 0
		if why := j.refused.Load(); why != nil {
			proto.Merge(status.Progress, &adminv1.BackupProgress{Failures: map[string]string{taskLease: *why}})
		}
	}
	status.AgeUs = max(0, j.now().UnixMicro()-cmp.Or(last.GetUnixUs(), status.Progress.GetSinceUs()))
	// The limit allows for one lost backup and a takeover.
	status.MaxAgeUs = 2*(status.Schedule.GetEveryUs()+last.GetDurationUs()) + time.Minute.Microseconds()
	if v := j.verdictOn(entry); v != nil && v.problem != nil {
		status.Unusable = map[string]string{string(j.o.Self): summary(v.problem)}
	}
	return status
}

func (j *Job) name() string {
	self, _ := j.o.Map().Node(j.o.Self)
	return self.Name
}

func (j *Job) now() time.Time { return j.clock.Now() }

func micros(n int64) time.Duration { return time.Duration(n) * time.Microsecond }

// summary shortens an error, which may name thousands of packs, and makes it valid for protobuf.
func summary(err error) string {
	const limit = 600
	text := []rune(err.Error())
	if len(text) > limit {
		return string(text[:limit]) + "..."
	}
	return string(text)
}

// pause waits for a duration, a signal or the end of ctx.
func pause(ctx context.Context, d time.Duration, signal <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-signal:
	case <-time.After(d):
	}
}
