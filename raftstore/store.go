package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/diskhealth"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/electiontimer"
	"github.com/ringfort/ringfort/raftstore/group/applied/rowcache"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/history/backfill"
	"github.com/ringfort/ringfort/raftstore/logstore"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/throttle"
	"github.com/ringfort/ringfort/shardmap"
)

// sweepEvery is how late a passed deadline may be noticed.
const sweepEvery = 20 * time.Millisecond

// tickEvery is how often admission and the election timers are brought up to date.
const tickEvery = 100 * time.Millisecond

// Store is the replicas of one node: two databases and the groups on them.
// Safe for concurrent use.
type Store struct {
	opts   Options
	opened time.Duration // on the monotonic clock
	health *diskhealth.Detector
	space  *diskspace.Guard

	admission *admission.Controller

	events struct{ log, state dbevents.Counter }
	cache  *pebble.Cache
	files  *pebble.FileCache
	state  *statedb.DB
	index  *keyindex.Index
	log    *logstore.DB

	historyFiles *history.Store
	backfill     *backfill.Filler
	viewsPurged  atomic.Pointer[shardmap.PurgeFloors] // no open view is older than this purge

	rounds        *readindex.Rounds
	polls         *readindex.Polls
	readers       *readPool
	slowReaders   *readPool // for expensive reads of collections
	rows          *rowcache.Cache
	views         *views
	cuts          *cuts
	indexClient   *readIndexClient
	flusher       *flusher
	pins          *pins
	inspector     *inspector
	source        *snapshot.Source  // of what is sent to peers
	sending       *snapshot.Views   // what is or was being sent
	staging       *snapshot.Staging // of what peers send
	sampler       *sampler
	sampled       activity // at the latest sample; the sampler's alone
	throttle      *throttle.Throttle
	election      *electiontimer.Setting
	leaderLeases  atomic.Bool
	snapshotRate  *snapshot.Limiter
	verifier      *verifier
	loops         sync.WaitGroup // what must end before the groups stop
	raftLines     lineLimiter    // of all groups' rafts
	proposalCount atomic.Uint64  // for their ids
	counters      struct {
		entriesProposed, writesProposed, readsConfirmed, electionsWon, overloaded atomic.Uint64
		termChanges, groupRestarts, declined                                      atomic.Uint64
		stuckTransfers, commitStalls, stuckFollowers, laggingReplicas             atomic.Uint64

		reads [replica.ByReplica + 1]atomic.Uint64 // keys

		indexRequests, indexFailures atomic.Uint64
		readsLeased, leaseWaits      atomic.Uint64
	}
	dead     atomic.Bool     // Fatal was called: nothing may be acknowledged any more
	died     chan struct{}   // closed then
	stopping chan struct{}   // closed by Stop
	running  context.Context // ends with either of those
	cancel   context.CancelFunc

	waitBegun    chan struct{} // capacity 1: a write, read or view came when there was none
	watchShare   atomic.Int64  // what the change buffer of each may hold
	watchReserve atomic.Int64  // free bytes for Watch.Retain
	appliedBytes atomic.Uint64
	quarantined  quarantine
	compactions  compactions

	lifecycle chan struct{} // capacity 1, full while a Create, restart or removal runs
	// lateReads keeps the databases open for a peer's call, which may outlast the groups.
	lateReads sync.RWMutex
	splitOffs map[shardmap.ShardID]splitOff // belongs to who has the turn of lifecycle
	restarts  sync.WaitGroup                // what may last until the groups have stopped
	ended     chan shardmap.NodeID          // see Succeed

	watchdog *watchdog
	history  restartHistory

	mu struct {
		sync.RWMutex
		groups  map[shardmap.ShardID]*Group
		sorted  []*Group // the same, by shard; replaced and never changed
		stopped bool
	}
}

// Open opens the databases in o.Dir and starts every group found there. Errors
// name what is wrong with which group; nothing is started then.
func Open(o Options) (*Store, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	s := &Store{opts: o, opened: o.Clock.Mono(), lifecycle: make(chan struct{}, 1), died: make(chan struct{}),
		stopping: make(chan struct{}), ended: make(chan shardmap.NodeID, 1)}
	s.running, s.cancel = context.WithCancel(context.Background())
	s.election = electiontimer.New(o.ElectionTimeout)
	s.leaderLeases.Store(o.LeaderLeases)
	s.splitOffs = make(map[shardmap.ShardID]splitOff)
	s.mu.groups = make(map[shardmap.ShardID]*Group)
	s.waitBegun = make(chan struct{}, 1)
	s.flusher, s.inspector, s.watchdog = newFlusher(s), newInspector(s), newWatchdog(s)
	s.throttle = throttle.New(runtime.GOMAXPROCS(0))
	s.pins = &pins{store: s}
	s.watchShare.Store(min(o.WatchBytesPerShard, o.MaxWatchBytes))
	s.watchReserve.Store(watchReserveBytes)
	histories := s.takeHistories()
	if err := s.openDatabases(); err != nil {
		return nil, err
	}
	s.sampler = newSampler(s.sample)
	s.verifier = newVerifier(s)
	s.cuts = newCuts(s)
	s.backfill = s.newBackfill()
	s.rounds = readindex.New(o.Network.Confirm, o.Clock)
	s.polls = readindex.NewPolls(o.Self, o.Network.Poll, o.Clock)
	s.rows = rowcache.New(o.CacheBytes / rowCacheShare)
	s.readers = newReadPool(o.ReadWorkers)
	s.slowReaders = newReadPool(max(o.ReadWorkers/expensiveReadShare, 1))
	s.views, s.indexClient = newViews(o.MaxViews, s.waitBegun), newReadIndexClient(s)
	for _, loop := range []func(){s.sweep, s.flusher.run, s.inspector.run, s.runSuccession} {
		s.loops.Go(loop)
	}
	s.loops.Go(func() { s.index.Run(s.running) })
	s.loops.Go(func() { s.backfill.Run(s.running) })
	s.loops.Go(func() { s.Ephemeral().Run(s.stopping) })
	s.loops.Go(s.every(cmp.Or(o.cleanupEvery, cleanup.Interval), s.cleanUp))
	if !o.unwatched {
		s.loops.Go(s.watchdog.run)
	}
	s.loops.Go(s.every(expireSnapshotsEvery, (*snapshotHost)(s).expire))
	s.loops.Go(s.every(tickEvery, s.tick))
	// A transfer may end only when its group stops, so this is not one of the loops.
	s.spawn(s.every(admission.YieldEvery, func(time.Time) { s.admission.YieldWhenLow(s.leaderships) }))
	s.health.Start(s.died)
	s.space.Start()
	o.Network.OnConfirm(s.answerTerms)
	o.Network.OnReadIndex(s.serveReadIndex)
	o.Network.OnPoll(s.answerPoll)
	o.Network.OnEntries(s.takesEntries)
	o.Network.OnAppend(s.admitAppend)
	o.Network.OnSnapshot(s.admitSnapshot)
	o.Network.OnSnapshotViews((*snapshotHost)(s))
	if err := s.boot(histories); err != nil {
		return nil, errors.Join(err, s.Stop(context.Background()))
	}
	s.loops.Go(s.every(trimHistoryEvery, s.expireHistory))
	s.loops.Go(s.every(trimHistoryEvery, s.applyPurge))
	return s, nil
}

func (s *Store) openDatabases() (err error) {
	dir := s.opts.Dir
	if err := makeDurableDirs(s.opts.FS, dir); err != nil {
		return err
	}
	s.health = s.newDetector()
	s.space = diskspace.New(diskspace.Options{
		FS: s.health.FS(s.opts.FS), Dir: dir, LowBytes: s.opts.LowSpaceBytes, BallastBytes: s.opts.BallastBytes,
		FullTimeout: s.opts.FullDiskTimeout,
		Changed:     s.spaceChanged, Logger: s.opts.Logger,
	})
	s.opts.MemTableBytes = s.fitDisk(s.opts.MemTableBytes)
	s.admission = s.newAdmission()
	s.space.SetExpendable(s.unopenedHistory())
	if err := s.space.MayOpen(); err != nil {
		return err
	}
	fs := s.space.FS()
	s.cache = pebble.NewCache(s.opts.blockCacheBytes())
	s.files = pebble.NewFileCache(4, s.opts.MaxOpenTables)
	s.log, err = logstore.Open(logstore.Options{
		FS: fs, Dir: fs.PathJoin(dir, "log"), FileCache: s.files, DiskBytes: s.space.Status().Total,
		SyncPacing: s.opts.SyncPacing, Logger: s.opts.Logger, Events: &s.events.log, Fatal: s.fatal, Failpoints: s.opts.Failpoints,
		MemTableBytes: s.fitDisk(logstore.DefaultMemTableBytes), BeforeSync: s.opts.BeforeSync,
	})
	if err == nil {
		err = s.openState(fs)
		if err != nil {
			err = errors.Join(err, s.log.Close())
		}
	}
	if err != nil {
		// Pebble does not wait for a goroutine that it started in a failed Open (v2.1.7,
		// collectTableStats), which panics on a file cache that is gone.
		time.Sleep(failedOpenWait)
		s.files.Unref()
		s.cache.Unref()
	}
	return err
}

// openState opens the state database and what belongs to it, or nothing.
func (s *Store) openState(fs vfs.FS) (err error) {
	if err := s.openHistory(); err != nil {
		return err
	}
	s.state, err = statedb.Open(statedb.Options{
		FS: fs, Dir: fs.PathJoin(s.opts.Dir, "state"), Cache: s.cache, Tables: s.files, MemTableBytes: s.opts.MemTableBytes,
		DiskBytes: s.space.Status().Total, Throttle: s.throttle, Logger: s.opts.Logger, Events: &s.events.state,
		Processors: runtime.GOMAXPROCS(0), LowSpace: func() bool { return s.space.Level() > diskspace.OK },
		Fatal: s.fatal, Flushed: s.flusher.flushEnded, Damaged: s.inspector.suspect, Failed: s.died, Stopping: s.stopping,
		BeforeFlush: s.flusher.beforeFlush, UnlimitedMemTables: s.opts.UnlimitedMemTables,
	})
	if err == nil {
		s.flusher.dropDeadTables()
		if err = errors.Join(s.openSnapshots(), s.openIndex()); err != nil {
			err = errors.Join(err, s.state.Close())
		}
	}
	if err != nil {
		s.historyFiles.Close()
	}
	return err
}

// failedOpenWait is how long goroutines of a failed Open have to end.
const failedOpenWait = 100 * time.Millisecond

// SetSnapshotRate replaces Options.SnapshotBytesPerSecond, also for transfers in progress. Zero
// means no limit.
func (s *Store) SetSnapshotRate(bytesPerSecond int64) { s.snapshotRate.SetRate(bytesPerSecond) }

// openSnapshots prepares what sends and receives snapshots.
func (s *Store) openSnapshots() (err error) {
	s.snapshotRate = snapshot.NewLimiter(s.opts.SnapshotBytesPerSecond)
	source := snapshot.SourceOptions{
		DB: s.state.DB, Options: s.state.Options(), Limiter: s.snapshotRate, Throttle: s.throttle,
		FileBytes: s.opts.SnapshotFileBytes, Failpoints: s.opts.Failpoints,
	}
	s.source, s.sending = snapshot.NewSource(source), snapshot.NewViews(s.opts.Nonce)
	s.staging, err = snapshot.OpenStaging(snapshot.StagingOptions{
		FS: s.space.FS(), Dir: s.opts.FS.PathJoin(s.opts.Dir, "staging"), Nonce: s.opts.Nonce, MaxIncoming: MaxSnapshots,
		TableFormat: uint32(s.state.TableFormat()), Room: s.space.Room, Logger: s.opts.Logger, Failpoints: s.opts.Failpoints,
	})
	return err
}

const (
	// memTableShare of the disk is what a memtable may have, at least
	// smallestMemTable. Full ones are written to tables, and must find room for that
	// after space has become low (5 % of the disk); a log is written ahead of each, and
	// up to five of those are on the disk.
	memTableShare    = 64
	smallestMemTable = 8 << 20
	// tinyDiskShare applies below 256 MiB, where one smallestMemTable and its log would take all the
	// space between low and critical.
	tinyDiskShare = 32
)

// fitDisk is the size of a memtable that suits the disk, at most what is wanted.
func (s *Store) fitDisk(wanted uint64) uint64 {
	total := s.space.Status().Total
	if total == 0 { // it does not tell
		return wanted
	}
	return min(wanted, max(total/memTableShare, smallestMemTable), total/tinyDiskShare)
}

// makeDurableDirs makes the directories of both databases so that a power cut
// cannot take a directory away with the synced files in it.
func makeDurableDirs(fs vfs.FS, dir string) error {
	for _, sub := range []string{"log", "state"} {
		if err := fs.MkdirAll(fs.PathJoin(dir, sub), 0o700); err != nil {
			return fmt.Errorf("raftstore: create %s: %w", fs.PathJoin(dir, sub), err)
		}
	}
	for _, d := range []string{dir, fs.PathDir(dir)} {
		f, err := fs.OpenDir(d)
		if err != nil {
			return fmt.Errorf("raftstore: open directory %s: %w", d, err)
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return fmt.Errorf("raftstore: sync directory %s: %w", d, err)
		}
	}
	return nil
}

// fatal takes the node out of service for good (P10).
func (s *Store) fatal(err error) {
	if s.dead.CompareAndSwap(false, true) {
		close(s.died)
		s.cancel()
	}
	s.opts.Logger.Error("fatal storage error; the node must stop", "err", err)
	s.opts.Fatal(err)
}

// Group returns the local replica of a shard.
func (s *Store) Group(id shardmap.ShardID) (*Group, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	g, ok := s.mu.groups[id]
	return g, ok
}

// Groups returns all local replicas by shard, shared and read-only.
func (s *Store) Groups() []*Group {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.mu.sorted
}

// every returns a loop that runs until the store stops or dies.
func (s *Store) every(period time.Duration, do func(now time.Time)) func() {
	return func() { wake.Every(period, s.stopping, s.died, do) }
}

// tick must not wait for the disk.
func (s *Store) tick(now time.Time) {
	changed := s.election.Advance(now)
	if changed {
		s.opts.Network.SetTiming(s.election.Timing())
	}
	s.sampler.poll(s.appliedBytes.Load(), s.opts.MemTableBytes, s.admission.NearStall())
	s.distributeBudget()
	s.flusher.checkLogBound() // the flusher may be waiting for a flush, while logs grow
	for _, g := range s.Groups() {
		g.checkFollowers()
		g.adjustElectionTimeout(now)
		g.settle()
	}
}

// sweep answers calls whose deadline has passed and brings reads of a lost
// ReadIndex round into the next one. It rests while nobody waits.
func (s *Store) sweep() {
	tick := time.NewTicker(sweepEvery)
	defer tick.Stop()
	var begun <-chan struct{} // nil while it ticks
	for {
		select {
		case <-s.stopping:
			return
		case <-begun:
			begun = nil
			tick.Reset(sweepEvery)
		case now := <-tick.C:
			s.sweepOnce(now)
			if held := s.Backpressure(); held.Writes == 0 && held.ReadKeys == 0 && s.views.count() == 0 {
				tick.Stop()
				begun = s.waitBegun
			}
		}
	}
}

func (s *Store) sweepOnce(now time.Time) {
	for _, g := range s.Groups() {
		g.queue.expire(now, g.errLate)
		g.proposals.noteCommitted(g.raft.CommitIndex())
		g.proposals.expire(now)
		g.reads.expire(now, g.unavailable)
		if g.reads.hasPending() {
			s.rounds.Enqueue((*roundGroup)(g))
		}
		if g.reads.hasAsking() {
			g.askLeaderAgain()
		}
	}
	s.indexClient.sweep(now)
	s.views.sweep(now)
}

// HandOver transfers the leadership of every group led here to another voter,
// all at once, until ctx ends. Shards that could not be handed over elect another leader
// when this node is gone. It begins a stop, so the store no longer waits out a disk stall.
func (s *Store) HandOver(ctx context.Context) {
	s.health.Leave()
	var wg sync.WaitGroup
	for _, g := range s.Groups() {
		t := g.leadership.Load()
		if t == nil {
			continue
		}
		wg.Go(func() {
			if err := g.handOver(ctx, t, successor{}); err != nil {
				s.opts.Logger.Warn("could not transfer leadership", "shard", g.shard, "err", err)
			}
		})
	}
	wg.Wait()
}

// errStoreStopped is for a caller that cannot get lateReads.
var errStoreStopped = kverr.New(kverr.Closed, "raftstore: the store has stopped")

// Stop stops every group, flushes the state so that a restart replays nothing,
// saves the watch history and closes the databases. Call HandOver first for a graceful
// stop. The error joins all that went wrong; after a Fatal nothing is flushed.
func (s *Store) Stop(ctx context.Context) error {
	s.mu.Lock()
	if s.mu.stopped {
		s.mu.Unlock()
		return nil
	}
	s.mu.stopped = true
	groups := s.mu.groups
	s.mu.groups, s.mu.sorted = make(map[shardmap.ShardID]*Group), nil
	s.mu.Unlock()

	defer s.throttle.Hurry()()
	s.health.Leave()
	close(s.stopping)
	s.cancel()
	groupsStopped := make(chan struct{})
	var logCloser sync.WaitGroup
	logCloser.Go(func() { s.closeLogOnFatal(groupsStopped) })
	s.loops.Wait()
	s.lifecycle <- struct{}{} // nothing is created or restarted from here on
	var wg sync.WaitGroup
	errs := make(chan error, len(groups))
	for _, g := range groups {
		g.changes.Load().Preserve()
		wg.Go(func() { errs <- g.stop() })
	}
	wg.Wait()
	s.restarts.Wait()
	s.watchdog.remedies.Wait()
	close(groupsStopped)
	logCloser.Wait()
	close(errs)
	var err error
	for e := range errs {
		err = errors.Join(err, e)
	}
	s.rounds.Close()
	s.readers.close()
	s.slowReaders.close()
	s.views.close()
	s.verifier.close()
	s.cuts.close()
	s.sending.Close()
	if !s.dead.Load() {
		if err = errors.Join(err, s.lastFlush(ctx)); err == nil {
			s.saveHistories(ctx, groups)
		}
	}
	s.space.Close()
	s.lateReads.Lock() // for good
	s.state.Release()
	s.sampler.close() // it may have waited for what was released
	s.compactions.job.Wait()
	err = errors.Join(err, s.state.Close(), s.log.Close())
	s.historyFiles.Close()
	s.health.Close()
	s.files.Unref()
	s.cache.Unref()
	return err
}

// closeLogOnFatal closes the log of a store that is dead or dies while its groups
// stop: raft waits for log writes that will never be answered, and closing the
// database ends the goroutines that wait.
func (s *Store) closeLogOnFatal(groupsStopped <-chan struct{}) {
	select {
	case <-s.died:
		s.logCloseError(s.log.Close())
	case <-groupsStopped:
	}
}

// haltIfDead keeps the calling goroutine, Raft's, from going on after Fatal has
// returned, as it does in tests: what it would do next must not be believed.
func (s *Store) haltIfDead() {
	if s.dead.Load() {
		<-s.stopping
		runtime.Goexit()
	}
}

// logCloseError notes an error of a store that is dead already.
func (s *Store) logCloseError(err error) {
	if err != nil {
		s.opts.Logger.Warn("error while closing a failed store", "err", err)
	}
}

func (s *Store) register(g *Group) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stopped {
		return kverr.New(kverr.Closed, "raftstore: the store is stopped")
	}
	s.mu.groups[g.shard] = g
	s.groupsChangedLocked()
	return nil
}

// reportStarted tells the store's owner about a replica that it did not ask to be started.
func (s *Store) reportStarted(g *Group) {
	if s.opts.Events.Started != nil {
		s.opts.Events.Started(g.shard)
	}
}

// unregister takes a group out of service and reports whether it was in it.
func (s *Store) unregister(g *Group) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.groups[g.shard] != g {
		return false
	}
	delete(s.mu.groups, g.shard)
	s.groupsChangedLocked()
	return true
}

func (s *Store) groupsChangedLocked() {
	s.mu.sorted = slices.SortedFunc(maps.Values(s.mu.groups), func(a, b *Group) int { return cmp.Compare(a.shard, b.shard) })
	s.shareWatchesLocked()
}
