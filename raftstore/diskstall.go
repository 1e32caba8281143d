package raftstore

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/raftstore/diskhealth"
	"github.com/ringfort/ringfort/raftstore/peerdisks"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// stallPoll is how often the stall detector looks, and so how exact its times are.
	stallPoll = 100 * time.Millisecond
	// maxStallStep is the most that one look adds to a time: a process that was stopped
	// or got no CPU must not take its disk for stalled.
	maxStallStep = 5 * stallPoll
)

// HungDiskError is the reason of a Fatal by rule D1: a write or a command did not
// come to its end in time.
type HungDiskError struct {
	// Shard is the shard whose committed entries are not applied, 0 when the log
	// of all shards is not synced.
	Shard shardmap.ShardID
	// Flush says instead that the state database takes no writes because a flush or compaction hangs.
	Flush bool
	For   time.Duration
	Dir   string // where the databases are
}

// Error says what hangs, where, and what to look at.
func (e *HungDiskError) Error() string {
	what := "a sync of the Raft log"
	switch {
	case e.Flush:
		what = "a flush or compaction of the state database"
	case e.Shard != 0:
		what = fmt.Sprintf("applying committed entries of shard %d", e.Shard)
	}
	return fmt.Sprintf("raftstore: %s has stalled for %s: the disk of %s is considered faulty; check it, then restart the node",
		what, e.For.Round(stallPoll), e.Dir)
}

// stallDetector has replicas step down when the disk hangs (rule D1). Raft does not
// notice that: heartbeats have goroutines of their own, so a leader whose log or state
// machine is stuck would keep its followers for ever, and a transfer would wait in the
// same main loop.
//
// It looks at the oldest log sync that has not ended, which concerns all groups, and at
// each group's committed entries that are not applied. After Options.DiskStallTimeout
// the groups concerned are muted: their transport sends nothing, they do not lead and
// are no candidates. After Options.DiskExitTimeout the node goes down. Groups are muted
// until the disk has worked for a while. Both times count only while other nodes can take
// over (rule D3).
//
// Time counts only while the detector itself runs (see maxStallStep): after a pause of
// the whole process nothing looks older than before.
type stallDetector struct {
	store    *Store
	log      hangTimer
	logStall stallState
	runtime  time.Duration // of the detector, pauses left out
	pressure pressurePoll

	logDB, stateDB database
	nearStall      hangTimer // of the state database
	peers          *peerdisks.Survey
	waitedAt       time.Duration // the runtime at which an exit was last found useless
}

func newStallDetector(s *Store) *stallDetector {
	return &stallDetector{
		store: s, logStall: newStallState(s.opts.DiskStallTimeout),
		logDB:   database{dir: s.opts.FS.PathJoin(s.opts.Dir, "log"), events: &s.events.log},
		stateDB: database{dir: s.opts.FS.PathJoin(s.opts.Dir, "state"), events: &s.events.state},
		peers:   peerdisks.NewSurvey(s.opts.Self, s.opts.Network.AskDiskDelay),
	}
}

// run looks until the store is closed or dead.
func (d *stallDetector) run() {
	tick := time.NewTicker(stallPoll)
	defer tick.Stop()
	last := time.Now()
	for {
		select {
		case <-d.store.stopStalls:
			return
		case <-d.store.died:
			return
		case <-tick.C:
		}
		now := time.Now()
		d.look(now.Sub(last))
		last = now
	}
}

// look checks everything once; passed is the time since it last did.
func (d *stallDetector) look(passed time.Duration) {
	step := stallStep(passed)
	d.runtime += step
	s := d.store
	if s.election.Advance(time.Now()) {
		s.opts.Network.SetTiming(s.election.Timing())
	}
	s.health.Check()
	d.pressure.poll(s, s.admission.NearStall())
	s.distributeBudget()
	s.flusher.checkLogBound() // the flusher may be waiting for a flush, while logs grow
	d.logDB.update(s.health, step)
	d.stateDB.update(s.health, step)

	logWait := d.log.pending(s.log.OldestPendingSync(), step)
	wasStalled := d.logStall.stalled // in a statement of its own: update changes it
	if stalled := d.logStall.update(logWait, step); stalled != wasStalled {
		d.reportStall(stalled)
	}
	worst := HungDiskError{For: d.logDB.hang(logWait)}
	// Near a write stall no entries are taken, so none would be seen to wait for a flush that hangs.
	flushWait := min(d.nearStall.still(s.admission.StateNearStall(), step), d.stateDB.oldest.age)
	if flushWait > worst.For {
		worst = HungDiskError{Flush: true, For: flushWait}
	}
	delay := max(logWait, flushWait)
	d.askPeers(delay)
	for _, g := range s.Groups() {
		d.lookAt(g, logWait, step)
		stuck := g.lag.stuck()
		delay = max(delay, stuck)
		if hang := d.stateDB.hang(stuck); hang > worst.For {
			worst = HungDiskError{Shard: g.shard, For: hang}
		}
	}
	s.opts.Network.SetDiskDelay(max(delay, s.log.LastSyncTime())) // a slow disk is slow between syncs too
	d.checkExit(worst)
}

// askPeers keeps the reports of the peers current while this node waits for its disk, and reports
// whether it does.
func (d *stallDetector) askPeers(wait time.Duration) bool {
	waits := wait >= d.store.opts.DiskStallTimeout/slownessRatio
	if waits {
		d.peers.Refresh(time.Now(), d.store.peerNodes)
	}
	return waits
}

// lookAt mutes a replica that has held up its shard for the stall timeout, or lets it resume.
func (d *stallDetector) lookAt(g *Group, logWait, step time.Duration) {
	lag := g.lag.update(g.progress(), d.runtime, step)
	wasStalled := g.lag.stall.stalled
	applyStalled := g.lag.stall.update(lag, step)
	if applyStalled != wasStalled {
		g.reportStall(applyStalled)
	}
	wait := max(lag, logWait)
	if d.askPeers(wait) && d.peers.Irreplaceable(g.Record(), wait/slownessRatio) {
		wait = 0
	}
	switch holdsUp := g.holdsUp.update(g.waitsAlone.pending(wait, step), step); {
	case holdsUp:
		g.mute(!applyStalled)
	case g.muted.Load():
		g.trans.SetSendMode(transport.SendAll)
		g.muted.Store(false) // the watch goroutine begins a leadership if raft leads
	}
	g.checkFollowers()
	g.adjustElectionTimeout(time.Now())
	g.settle()
}

func (d *stallDetector) reportStall(stalled bool) {
	s := d.store
	s.disk.logStalled.Store(stalled)
	if stalled {
		s.disk.stalls.Add(1)
		s.opts.Logger.Warn("disk stalled while syncing the Raft log: the replicas on this node step down wherever other nodes can lead",
			"after", s.opts.DiskStallTimeout, "dir", s.opts.Dir)
		return
	}
	s.opts.Logger.Info("disk stall ended: the Raft log syncs again and the replicas on this node resume", "dir", s.opts.Dir)
}

func (g *Group) reportStall(stalled bool) {
	s := g.store
	g.applyStalled.Store(stalled)
	if stalled {
		s.disk.stalls.Add(1)
		s.opts.Logger.Warn("disk stalled while applying committed entries: this replica steps down if another can lead",
			"shard", g.shard, "after", s.opts.DiskStallTimeout, "dir", s.opts.Dir)
		return
	}
	s.opts.Logger.Info("disk stall ended: committed entries are applied again and this replica resumes", "shard", g.shard)
}

// stallStep is what a look adds to times when so much has passed since the last one.
func stallStep(passed time.Duration) time.Duration { return min(passed, maxStallStep) }

// hangTimer tells for how long something has been under way, pauses of the process left
// out.
type hangTimer struct{ age time.Duration }

// pending takes the age of the oldest thing under way, 0 for none.
func (h *hangTimer) pending(age, step time.Duration) time.Duration {
	h.age = min(h.age+step, age)
	return h.age
}

// still adds a step while the same thing goes on.
func (h *hangTimer) still(same bool, step time.Duration) time.Duration {
	if same {
		h.age += step
	} else {
		h.age = 0
	}
	return h.age
}

// stallState says whether something is stalled: from when it took longer than the limit
// until it has been fast for a while. A disk that hangs again and again must not be
// trusted in between, or followers would never wait long enough to elect another leader.
type stallState struct {
	limit   time.Duration
	stalled bool
	fastFor time.Duration
}

func newStallState(limit time.Duration) stallState { return stallState{limit: limit} }

func (l *stallState) update(age, step time.Duration) bool {
	switch {
	case age >= l.limit:
		l.stalled, l.fastFor = true, 0
	case age >= l.limit/2:
		l.fastFor = 0
	default:
		l.fastFor += step
	}
	if l.fastFor >= l.limit/2 {
		l.stalled = false
	}
	return l.stalled
}

// mute has the replica step down and take no part in its shard but for answering
// others. With transfer, a leader without writes in flight asks another voter to take
// over: its raft is free to do so, and followers need not wait for their timeout.
func (g *Group) mute(transfer bool) {
	first := !g.muted.Swap(true) // before the leadership ends, or watch would begin another
	mode := transport.SendNone
	if t := g.leadership.Load(); first && t != nil {
		g.endLeadership(t)
		if transfer && g.idle(t) && g.requestTransfer(t) {
			mode = transport.SendTimeoutNow
		}
	}
	g.trans.SetSendMode(mode)
}

// idle reports whether no write of this term is on its way through raft.
func (g *Group) idle(t *leadership) bool {
	entries, _ := g.proposals.inFlight(t.term)
	return entries == 0 && g.queue.idle() && g.raft.LastIndex() == g.raft.CommitIndex()
}

// requestTransfer asks raft for a transfer and waits for nothing.
func (g *Group) requestTransfer(t *leadership) bool {
	v, err := g.fitVoter(t, successor{}, true)
	if err == nil {
		g.transferTo(v)
	}
	return err == nil
}

// maxCommitSamples bounds the samples of one group: more than are taken within
// DiskStallTimeout. When there are so many, the oldest still tells the age.
const maxCommitSamples = 64

// applyLag tells the stall detector how far a group's state machine is behind.
//
// Raft's own view is not enough: its applied index moves when entries are handed
// over, and no-ops, which begin every term, never reach the state machine, so the
// state's applied index may stay below the commit index for ever. Two things are
// sound. A step of the apply loop that has begun and not ended, or a main loop
// that hands committed entries over no further, is stuck, in any role. And on a
// leader that is ready everything committed after its first entry is a command or
// a configuration, so there the two indexes are comparable; that finds a state
// machine that moves on but ever further behind. What a follower replays after a
// restart is neither.
type applyLag struct {
	steps atomic.Uint64 // odd while the apply loop is inside one

	// The stall detector's alone.
	lastStep   uint64
	inStep     hangTimer
	handedOver uint64
	handing    hangTimer
	samples    []commitSample
	stall      stallState
}

// commitSample is a commit index, and when it was first seen.
type commitSample struct {
	index uint64
	at    time.Duration
}

func (l *applyLag) begin() { l.steps.Add(1) }
func (l *applyLag) end()   { l.steps.Add(1) }

// progress is where a group is.
type progress struct {
	handedOver, commit uint64 // by raft
	applied            uint64 // by the state machine
	ready              bool   // it leads and may serve
}

func (g *Group) progress() progress {
	t := g.leadership.Load()
	return progress{
		handedOver: g.raft.AppliedIndex(), commit: g.raft.CommitIndex(),
		applied: g.applied.Load().index, ready: t != nil && t.ready.Load(),
	}
}

// update notes where the group is now, a step after the last time, and returns the age
// of its oldest entry that is committed and not applied, or 0.
func (l *applyLag) update(p progress, now, step time.Duration) time.Duration {
	steps := l.steps.Load()
	l.inStep.still(steps%2 == 1 && steps == l.lastStep, step)
	l.lastStep = steps

	l.handing.still(p.handedOver < p.commit && p.handedOver == l.handedOver, step)
	l.handedOver = p.handedOver

	if !p.ready {
		l.samples = l.samples[:0]
		return l.stuck()
	}
	if n := len(l.samples); n == 0 || n < maxCommitSamples && l.samples[n-1].index < p.commit {
		l.samples = append(l.samples, commitSample{p.commit, now})
	}
	reached := 0
	for reached < len(l.samples) && l.samples[reached].index <= p.applied {
		reached++
	}
	l.samples = append(l.samples[:0], l.samples[reached:]...)
	if len(l.samples) == 0 {
		return l.stuck()
	}
	return max(l.stuck(), now-l.samples[0].at)
}

// stuck is for how long nothing at all has moved.
func (l *applyLag) stuck() time.Duration { return max(l.inStep.age, l.handing.age) }

// diskState is what the store knows of its disk.
type diskState struct {
	logStalled    atomic.Bool // log syncs hang
	waitsOutStall atomic.Bool
	leaving       atomic.Bool // the node has begun to stop
	stalls        atomic.Uint64
	declined      atomic.Uint64 // appends of peers
}

// slowDisk notes an operation of the disk that takes long. What belongs to neither
// database, such as a snapshot that is received, is logged only.
func (s *Store) slowDisk(slow diskhealth.SlowOperation) {
	db := "none"
	switch under := func(sub string) bool {
		return strings.HasPrefix(slow.Path, s.opts.FS.PathJoin(s.opts.Dir, sub))
	}; {
	case under("log"):
		db = "log"
		s.events.log.DiskSlow()
	case under("state"):
		db = "state"
		s.events.state.DiskSlow()
	}
	s.opts.Logger.Warn("the disk is slow", "db", db, "operation", slow.Op, "file", slow.Path, "for", slow.For)
}
