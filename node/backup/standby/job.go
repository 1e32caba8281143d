package standby

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/backup/standby/lookout"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// pollEvery is the pause of a node that may soon have work, and idleEvery that of any other.
	pollEvery = 250 * time.Millisecond
	idleEvery = 2 * time.Second
	// reportAfter keeps elections, and files that appear out of order, from showing as failures.
	reportAfter = 5 * time.Second
	// noticeTimeout bounds a request for one small object, which shows whether the location is reachable.
	noticeTimeout = 3 * time.Second
	// lostAfter is how long a promotion waits for such a request.
	lostAfter = 10 * time.Second
)

// Options configure a Job. All are required.
type Options struct {
	backupjob.Environment
	Self       shardmap.NodeID
	Clock      clock.Clock
	Identifies bool // the node requires credentials, so it can enforce permissions
	Map        func() *shardmap.Map
	Leaders    *leadersearch.Tracker
	Shard      func(shardmap.Slot) (Shard, bool)
	Catalog    func() (catalog.Catalog, bool) // the local replica of the system shard
	Controller backupjob.Controller
	Backups    *backupjob.Job
	Guard      *auth.Guard
	Pool       *peers.Pool
	Logger     *slog.Logger
}

// Job is one node's part. It implements adminv1.StandbyServer.
type Job struct {
	adminv1.UnimplementedStandbyServer
	o           Options
	shards      shards
	loadedSlots atomic.Int64
	interrupt   atomic.Pointer[context.CancelFunc] // ends the current step of Run
	wake        chan struct{}                      // starts the next one
	lookout     *lookout.Lookout

	nextPoll time.Time // belongs to Run

	turn         chan struct{} // guards the fields below
	tail         *restores.Tail
	failingSince time.Time
	lookedAt     time.Time // when the source was last seen to have no successor
	probedAt     time.Time
	cadence      cadence
	reconciled   uint64    // the map epoch at which all shards last had the mode of the role
	reported     uint64    // the site epoch for which the location knows that this cluster has stopped
	leaseEnds    time.Time // when a stored promotion has outlasted the lease of the old primary
}

// New returns a job, which needs Run.
func New(o Options) *Job {
	j := &Job{o: o, shards: shards{o.Map, o.Leaders, o.Pool}, turn: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	j.lookout = lookout.New(lookout.Options{
		Self: o.Self, Map: o.Map, Entry: o.Backups.Held, Open: o.Location, Guard: o.Guard, Clock: o.Clock, Now: j.now, Logger: o.Logger,
		Found: func() { wake.Up(j.wake) },
		Peer: func(node shardmap.NodeID) lookout.Peer {
			return peerv1.NewStandbyClient(o.Pool.To(node, lookout.PeerTimeout, wire.Unsent))
		},
	})
	o.Guard.RequireLease(j.lookout.CheckLease)
	return j
}

// LookForSuccessor must be called before the node serves clients.
func (j *Job) LookForSuccessor(ctx context.Context) { j.lookout.LookBeforeServing(ctx) }

// RoleCheck says how recently the location has confirmed the role of a primary. It may return nil.
func (j *Job) RoleCheck() *adminv1.RoleCheck { return j.lookout.Status() }

// Run works until ctx ends.
func (j *Job) Run(ctx context.Context) {
	var looking sync.WaitGroup
	defer looking.Wait()
	looking.Go(func() { j.lookout.Run(ctx) })
	for j.nextPoll = time.Now().Add(pollEvery); ; {
		select {
		case <-ctx.Done():
			return
		case <-j.wake:
		case <-time.After(time.Until(j.nextPoll)):
		}
		j.nextPoll = time.Now().Add(idleEvery)
		site := j.o.Guard.Site()
		if site.Role == shardmap.Standby {
			j.nextPoll = time.Now().Add(pollEvery)
			j.o.Backups.Clock().Sync(ctx) // for the lag that this node reports
		}
		if site == (shardmap.Site{}) {
			continue
		}
		if err := j.step(ctx); err != nil {
			j.o.Logger.Debug("a step of disaster recovery has failed and will be retried", "error", err)
			j.nextPoll = time.Now().Add(idleEvery)
		}
	}
}

func (j *Job) records() bool { return j.o.Backups.Held().GetSchedule().GetContinuous() }

func (j *Job) now() time.Time { return j.o.Backups.Clock().Now() }

// step does what the stored state asks for, unless an operator's call is running.
func (j *Job) step(ctx context.Context) error {
	select {
	case j.turn <- struct{}{}:
		defer func() { <-j.turn }()
	default:
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	j.interrupt.Store(&cancel)
	t, err := j.begin(ctx)
	switch {
	case kverr.KindOf(err) == kverr.NotLeader:
		j.tail, j.failingSince = nil, time.Time{}
		j.loadedSlots.Store(0)
		return nil
	case err != nil:
		return err
	case t.site.Role != shardmap.Standby:
		return cmp.Or(t.settleRole(ctx), t.reportStopped(ctx), t.announce(ctx))
	case t.Promotion != nil:
		return t.finishPromotion(ctx)
	case t.Location != "" && t.site.Source != t.Cursor.Cluster: // a reload was interrupted
		t.site.Source = t.Cursor.Cluster
		return t.setRole(ctx, shardmap.Standby)
	}
	return t.follow(ctx)
}

// call runs an operator's request in place of the current step, which may be waiting for a lost location.
func (j *Job) call(ctx context.Context, do func(*task) error) (*adminv1.StandbyStatus, error) {
	if err := j.takeTurn(ctx); err != nil {
		return nil, err
	}
	defer func() { <-j.turn }()
	t, err := j.begin(ctx)
	if err != nil {
		return nil, err
	}
	j.o.Backups.Clock().Sync(ctx)
	if err := do(t); err != nil {
		return nil, err
	}
	return j.statusOf(t.site, &t.progress), nil
}

func (j *Job) takeTurn(ctx context.Context) error {
	for {
		if cancel := j.interrupt.Load(); cancel != nil {
			(*cancel)()
		}
		select {
		case j.turn <- struct{}{}:
			return nil
		case <-time.After(pollEvery):
		case <-ctx.Done():
			return kverr.New(kverr.Unavailable, "another change of the cluster's role is still running: see kvctl standby status")
		}
	}
}

func conflict(format string, args ...any) error { return kverr.New(kverr.Conflict, format, args...) }
