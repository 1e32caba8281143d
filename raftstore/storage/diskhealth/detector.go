package diskhealth

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Env is a node as its Detector sees it. All fields but Polled are required, and no call may wait for
// the disk.
type Env struct {
	Self                      shardmap.NodeID
	Dir, LogDir, StateDir     string
	StallTimeout, ExitTimeout time.Duration
	LogEvents, StateEvents    *dbevents.Counter
	Network                   Network
	Logger                    *slog.Logger

	LogSyncs       func() (oldestPending, last time.Duration)
	StateNearStall func() bool
	Replicas       func() []*Replica
	Fatal          func(error)
	// Polled is called before each look at the disk, with the time at which that was due. It may be nil.
	Polled func(due time.Time)
}

// Network is the part of transport.Network by which nodes compare their disks.
type Network interface {
	SetDiskDelay(time.Duration)
	AskDiskDelay(node shardmap.NodeID, timeout time.Duration, done func(time.Duration, error))
	Links() []transport.Link
}

// Detector watches the disk of one node. It is safe for concurrent use.
type Detector struct {
	*Monitor
	env  Env
	stop chan struct{}
	loop sync.WaitGroup

	logStalled, waitsOutStall, leaving atomic.Bool
	stalls                             atomic.Uint64

	// These belong to the detector's goroutine.
	runtime        time.Duration // without the pauses of the process
	log            hangTimer
	logStall       stallState
	logDB, stateDB database
	nearStall      hangTimer // of the state database
	peers          *survey
	waitedAt       time.Duration // the runtime at which an exit was last found useless
}

// New returns a detector. Open the databases on its FS, and then call Start.
func New(env Env) *Detector {
	d := &Detector{
		env: env, stop: make(chan struct{}), logStall: stallState{limit: env.StallTimeout},
		logDB:   database{name: "log", dir: env.LogDir, events: env.LogEvents},
		stateDB: database{name: "state", dir: env.StateDir, events: env.StateEvents},
		peers:   newSurvey(env.Self, env.Network.AskDiskDelay),
	}
	d.Monitor = newMonitor(env.StallTimeout/2, d.reportSlow)
	return d
}

// Start watches the disk until Close is called or the node has died.
func (d *Detector) Start(died <-chan struct{}) {
	d.loop.Go(func() {
		tick := time.NewTicker(stallPoll)
		defer tick.Stop()
		for last := time.Now(); ; {
			select {
			case <-d.stop:
				return
			case <-died:
				return
			case due := <-tick.C:
				if d.env.Polled != nil {
					d.env.Polled(due)
				}
				now := time.Now()
				d.look(stallStep(now.Sub(last)))
				last = now
			}
		}
	})
}

// Leave notes that the node has begun to stop. A stop must end, so no stall is waited out after it.
func (d *Detector) Leave() { d.leaving.Store(true) }

// Close stops the detector. Call it after closing the databases, which can hang too.
func (d *Detector) Close() {
	close(d.stop)
	d.loop.Wait()
}

// Status is what the detector has found.
type Status struct {
	LogStalled    bool   // log syncs hang, so replicas step down where others can lead (D1)
	WaitsOutStall bool   // the node does not exit for its stall, since no others can take over (D3)
	MutedReplicas int    // replicas that stepped down because the disk hangs
	Stalls        uint64 // of the log, or of one replica that applies entries
}

// LogStalled is that field of Status, without the cost of the others.
func (d *Detector) LogStalled() bool { return d.logStalled.Load() }

// Status returns the current findings.
func (d *Detector) Status() Status {
	s := Status{LogStalled: d.logStalled.Load(), WaitsOutStall: d.waitsOutStall.Load(), Stalls: d.stalls.Load()}
	for _, r := range d.env.Replicas() {
		if r.Muted() {
			s.MutedReplicas++
		}
	}
	return s
}

// look checks everything once, a step after the last time.
func (d *Detector) look(step time.Duration) {
	d.runtime += step
	d.Check()
	d.logDB.update(d.Monitor, step)
	d.stateDB.update(d.Monitor, step)

	pendingSync, lastSync := d.env.LogSyncs()
	logWait := d.log.pending(pendingSync, step)
	d.setLogStalled(d.logStall.update(logWait, step))
	worst := HungDiskError{For: d.logDB.hang(logWait)}
	// Near a write stall no entries are taken, so none would be seen to wait for a flush that hangs.
	flushWait := min(d.nearStall.still(d.env.StateNearStall(), step), d.stateDB.oldest.age)
	if flushWait > worst.For {
		worst = HungDiskError{Flush: true, For: flushWait}
	}
	delay := max(logWait, flushWait)
	d.askPeers(delay)
	for _, r := range d.env.Replicas() {
		r.look(logWait, step)
		stuck := r.lag.stuck()
		delay = max(delay, stuck)
		if hang := d.stateDB.hang(stuck); hang > worst.For {
			worst = HungDiskError{Shard: r.env.Shard, For: hang}
		}
	}
	d.env.Network.SetDiskDelay(max(delay, lastSync)) // a slow disk is slow between syncs too
	d.checkExit(worst)
}

// askPeers keeps the reports of the peers current while this node waits for its disk, and reports
// whether it does. A node whose disk is fast sends nothing.
func (d *Detector) askPeers(wait time.Duration) bool {
	waits := wait >= d.env.StallTimeout/slownessRatio
	if waits {
		d.peers.refresh(time.Now(), d.peerNodes)
	}
	return waits
}

func (d *Detector) setLogStalled(stalled bool) {
	was := d.logStalled.Swap(stalled)
	switch {
	case stalled && !was:
		d.stalls.Add(1)
		d.env.Logger.Warn("disk stalled while syncing the Raft log: the replicas on this node step down wherever other nodes can lead",
			"after", d.env.StallTimeout, "dir", d.env.Dir)
	case was && !stalled:
		d.env.Logger.Info("disk stall ended: the Raft log syncs again and the replicas on this node resume", "dir", d.env.Dir)
	}
}

// reportSlow logs a slow operation, and counts it for its database. A received snapshot belongs to neither.
func (d *Detector) reportSlow(slow SlowOperation) {
	name := "none"
	for _, db := range []*database{&d.logDB, &d.stateDB} {
		if strings.HasPrefix(slow.Path, db.dir) {
			name = db.name
			db.events.DiskSlow()
		}
	}
	d.env.Logger.Warn("the disk is slow", "db", name, "operation", slow.Op, "file", slow.Path, "for", slow.For)
}
