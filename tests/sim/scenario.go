package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/node"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/fault/host"
	"github.com/ringfort/ringfort/tests/history"
)

// scenario is one plan being carried out. It lives in one synctest bubble.
type scenario struct {
	t             testing.TB
	plan          Plan
	cluster       *nodetest.Cluster
	messageFaults *messageFaults
	clocks        []*skewedClock
	hosts         []*host.Host // of the holders of leases
	fails         []*failpoint.Set
	cutAt         map[failpoint.Name]int // where armed failpoints cut the power
	staller       *staller
	lags          []*lag
	disks         []*disk
	work          *registers
	comparer      *comparer
	indexes       *indexChecker
	upgrader      *upgrader
	crashes       []atomic.Int32    // by server
	ids           []shardmap.NodeID // by server
	mover         *mover            // nil where every node has every shard
	crowd         *crowd
	splitter      *splitter
	merger        *merger
	maintainer    *maintainer
	cutter        *cutter
	factors       *factorChanger
	settings      *settingChanger
	leased        *leasedReads
	spread        *spreadReads
	consumers     *consumers
	secrets       *secrets
	deleter       *deleter
	copies        *copies
	tenant        *tenant
	etcd          *etcdLoads
	mirrors       mirrors
	loads         loads
	owners        owners
	waits         Waits
	quiet         time.Duration // when the faults were over and all shards led
	rng           *rand.Rand
	injected      map[fault.Kind]int
	asked         asked
	transfers     int            // of leaderships, that succeeded
	hunts         int            // hunters started so far
	sequences     sync.WaitGroup // hunters
	pending       []timed        // ends of faults and restarts, by time
	logger        *slog.Logger

	fastPieces atomic.Int64 // see notePiece
}

// timed is something to do at a time since the start.
type timed struct {
	at time.Duration
	do func() error
}

// run carries the plan out and checks it.
func run(t testing.TB, p Plan, logger *slog.Logger) (Report, []history.Op, error) {
	s := &scenario{
		t: t, plan: p, messageFaults: newMessageFaults(p.Seed), rng: rand.New(rand.NewPCG(p.Seed, 0xfa17)),
		injected: make(map[fault.Kind]int), cutAt: make(map[failpoint.Name]int), logger: logger,
		staller: &staller{rng: rand.New(rand.NewPCG(p.Seed, 0x57a1))}, crashes: make([]atomic.Int32, p.Nodes),
	}
	s.upgrader = &upgrader{s: s, rng: rand.New(rand.NewPCG(p.Seed, 0x0b95))}
	for i := range p.Nodes {
		s.clocks = append(s.clocks, &skewedClock{RateClock: faults.NewRateClock(clock.NewVirtual())})
		s.fails = append(s.fails, new(failpoint.Set))
		s.fails[i].Hook(s.staller.at)
		s.lags = append(s.lags, newLag(p.Seed, i, p.ApplyDelay))
		s.disks = append(s.disks, new(disk))
	}
	s.cluster = nodetest.Start(t, nodetest.Options{
		Nodes: p.Nodes, Shards: p.Shards, Seed: p.Seed, Logger: logger, NewestLevel: s.upgrader.newestLevel,
		Intercept:  s.messageFaults.intercept,
		Usage:      p.usage(),
		Failpoints: func(i int) *failpoint.Set { return s.fails[i] },
		WrapDisk:   func(i int, fs vfs.FS) vfs.FS { return s.disks[i].wrap(fs) },
		Clock:      func(i int) clock.Clock { return s.clocks[i] },
		Configure: func(i int, c *config.Config) {
			c.LeaderLeases = p.leasesOn(i)
			if p.Ports || p.Liveness != nil {
				openPorts(c)
			}
			if len(p.Namespaces) > 0 || p.Recreations {
				c.EtcdListen = etcdAddress(c.Listen)
			}
			if p.Storage.FastRepairs {
				c.SnapshotRate = config.Auto
			}
			if i == p.Sluggish {
				c.ElectionTimeout = 4 * time.Second
			}
			if p.Nodes > factor { // replicas leave nodes that are down, and come back
				c.RepairAfter, c.Balance, c.AvoidSlowNodes = 2*time.Second, true, true
				if p.Seed%2 == 1 { // Upgraded clusters have none.
					c.Copysets = placement.UseCopysets
				}
			}
		},
		Tune: func(i int, o *raftstore.Options) {
			o.MemTableBytes, o.DiskExitTimeout = 256<<10, diskExit
			if p.Liveness != nil && i != p.Liveness.Faulty {
				o.DiskExitTimeout = 2 * slowestTable // a slow disk must not count as hung
			}
			o.Hooks.UnlimitedMemTables = p.Liveness == nil // the liveness plans must avoid a write stall by themselves
			o.Hooks.NoKeyIndex = s.upgrader.withholdsIndex()
			o.Hooks.BatchDespiteReaders = p.Seed%2 == 1
			o.Hooks.AfterSnapshotRead = func(int) { s.notePiece(i) }
			p.Storage.tune(o)
			p.Retention.tune(o)
			hang := o.Hooks.BeforeApply
			o.Hooks.BeforeApply = func(shard shardmap.ShardID) {
				hang(shard)
				s.lags[i].beforeApply(shard)
			}
		},
	})
	s.work = newRegisters(p, piecesOf(s.cluster.Servers[0].Node().Map(), p.Cuts).of)
	s.cutter = &cutter{s: s, rng: rand.New(rand.NewPCG(p.Seed, 0xc07))}
	s.maintainer = &maintainer{s: s, rng: rand.New(rand.NewPCG(p.Seed, 0xc02d))}
	s.crowd = newCrowd(s)
	s.consumers = &consumers{s: s}
	s.secrets = &secrets{s: s}
	s.deleter = &deleter{s: s}
	s.copies = &copies{s: s}
	s.tenant = &tenant{s: s}
	s.etcd = &etcdLoads{s: s}
	s.leased = &leasedReads{s: s}
	s.spread = &spreadReads{s: s}
	s.factors = &factorChanger{s: s}
	s.settings = &settingChanger{s: s}
	s.merger = &merger{s: s, rng: rand.New(rand.NewPCG(p.Seed, 0x3e19))}
	s.splitter = &splitter{s: s, rng: rand.New(rand.NewPCG(p.Seed, 0x5b18)), left: slices.Clone(p.Cuts)}
	for _, srv := range s.cluster.Servers {
		s.ids = append(s.ids, srv.Node().Self().ID)
	}
	if p.Nodes > factor {
		s.mover = &mover{s: s, rng: rand.New(rand.NewPCG(p.Seed, 0x30fe)), open: make(map[shardmap.ShardID]route)}
	}
	s.comparer = &comparer{cluster: s.cluster, rng: rand.New(rand.NewPCG(p.Seed, 0xc0))}
	s.indexes = newIndexChecker(s)
	if err := errors.Join(s.upgrader.start(), s.startOwners(), s.consumers.start()); err != nil {
		return Report{}, nil, errors.Join(err, s.upgrader.close(false), s.owners.finish(false), s.consumers.finish(false, nil, new(Report)))
	}
	stopWork, err := s.startClients()
	if err != nil {
		return Report{}, nil, err
	}
	err = s.runFaults()
	stopWork()
	s.sequences.Wait()
	if err == nil && p.Liveness != nil {
		err = s.runLiveness()
	}
	if err == nil {
		err = s.recover()
	}
	if err == nil {
		err = s.demandBusyRanges()
	}
	err = errors.Join(err, s.deleter.finish(err == nil))
	err = errors.Join(err, s.tenant.finish(err == nil))
	well := err == nil
	err = errors.Join(err, s.mirrors.finish(well), s.upgrader.close(well))
	ops := s.work.history.Ops()
	report := s.report(ops)
	err = errors.Join(err, s.copies.finish(well, &report))
	err = errors.Join(err, s.loads.finish(well, &s.plan, s.quiet, &report), s.etcd.finish(well, &report))
	err = errors.Join(err, s.owners.finish(well), s.consumers.finish(well, ops, &report), s.secrets.finish(well), s.leased.stale, s.spread.wrong)
	return report, ops, errors.Join(err, s.comparer.differ, s.indexes.differ, errors.Join(s.cutter.errs...), checker.Join(checker.Register(ops), checker.Versions(ops), p.checkShards(ops)), report.loud())
}

func (s *scenario) endpoints() string {
	target := "kv://"
	for i, srv := range s.cluster.Servers {
		if i > 0 {
			target += ","
		}
		target += srv.Address()
	}
	return target
}

func (s *scenario) open(seed uint64, more ...client.Option) (*client.Client, error) {
	random := rand.NewChaCha8([32]byte{byte(s.plan.Seed), byte(s.plan.Seed >> 8), byte(seed)})
	return client.Open(context.Background(), s.endpoints(), append([]client.Option{client.WithDialer(s.cluster.Dial), client.WithRand(random), client.WithClock(clock.NewVirtual())}, more...)...)
}

// startClients starts the workers; the function it returns waits for them.
func (s *scenario) startClients() (stop func(), err error) {
	quit := make(chan struct{})
	var workers sync.WaitGroup
	for c := range s.plan.Clients {
		cl, err := s.open(uint64(c))
		if err != nil {
			return nil, err
		}
		s.work.Clients = append(s.work.Clients, cl)
	}
	if s.work.Cached, err = s.open(uint64(s.plan.Clients), client.WithCache(cacheBytes)); err != nil {
		return nil, err
	}
	workers.Go(func() { s.work.Work(s.work.World, quit) })
	if !s.plan.NoProbes {
		for i := range probes {
			p := s.newProbe(probeIDs+i, i == 0)
			workers.Go(func() { p.run(quit) })
		}
		workers.Go(func() { s.indexes.run(quit) })
		workers.Go(func() { s.leased.run(quit) })
	}
	workers.Go(func() { s.comparer.run(quit) })
	workers.Go(func() { s.upgrader.run(quit) })
	if s.mover != nil {
		workers.Go(func() { s.mover.run(quit) })
	}
	s.secrets.start(&workers, quit)
	s.crowd.start(&workers, quit)
	workers.Go(func() { s.splitter.run(quit) })
	workers.Go(func() { s.maintainer.run(quit) })
	workers.Go(func() { s.merger.run(quit) })
	workers.Go(func() { s.factors.run(quit) })
	workers.Go(func() { s.settings.run(quit) })
	workers.Go(func() { s.spread.run(quit) })
	workers.Go(func() { s.consumers.run(quit) })
	if s.plan.Backups {
		cl := s.work.Clients[0]
		workers.Go(func() { s.cutter.count(cl, quit) })
		workers.Go(func() { s.cutter.run(quit) })
	}
	if err := errors.Join(s.startMirrors(&workers, quit), s.copies.start(&workers, quit), s.startLoads(&workers, quit), s.deleter.start(quit), s.tenant.start(quit), s.etcd.start()); err != nil {
		close(quit)
		return nil, err
	}
	return func() {
		close(quit)
		s.etcd.stop()
		workers.Wait()
		for _, cl := range append(s.work.Clients, s.work.Cached) {
			if err := cl.Close(); err != nil {
				s.t.Errorf("close client: %v", err)
			}
		}
	}, nil
}

// runFaults carries out the steps and their ends in the order of their times.
func (s *scenario) runFaults() error {
	steps := s.plan.Steps
	for {
		next, isStep := s.plan.Length, false
		if len(steps) > 0 && steps[0].At < next {
			next, isStep = steps[0].At, true
		}
		due := -1
		for i, p := range s.pending {
			if p.at < next || p.at == next && !isStep {
				next, due = p.at, i
			}
		}
		time.Sleep(next - s.work.Now())
		switch {
		case due >= 0:
			do := s.pending[due].do
			s.pending = append(s.pending[:due], s.pending[due+1:]...)
			if err := do(); err != nil {
				return err
			}
		case isStep:
			if err := s.inject(steps[0]); err != nil {
				return err
			}
			steps = steps[1:]
		default:
			return nil
		}
	}
}

func (s *scenario) after(step fault.Step, do func() error) {
	s.pending = append(s.pending, timed{step.At + step.For, do})
}

// inject makes one fault strike. One that cannot strike now (the node is down
// already) is not counted.
func (s *scenario) inject(step fault.Step) error {
	if step.Kind.OfClient() {
		s.injectAtClient(step)
		return nil
	}
	srv := s.cluster.Servers[step.Nodes[0]]
	net := s.cluster.Network
	switch step.Kind {
	case fault.Crash, fault.CrashAll:
		return s.crash(step, step.Amount)
	case fault.DiskFails:
		if !srv.Up() {
			return nil
		}
		srv.BreakDisk(breaksOn(step.Amount))
		s.after(step, func() error { return s.crash(fault.Step{Nodes: step.Nodes, At: step.At + step.For}, 0) })
	case fault.DiskHangs:
		if !srv.Up() {
			return nil
		}
		if step.Amount == 0 {
			srv.HangLog()
		} else {
			srv.HangApply()
		}
		s.after(step, func() error {
			srv.Unhang()
			if srv.Fatal() == nil {
				return nil
			}
			s.injected[fault.HangEnds]++
			return s.crash(fault.Step{Nodes: step.Nodes, At: step.At + step.For}, 0)
		})
	case fault.Freeze:
		s.freeze(step)
	case fault.DiskSlow:
		s.slowDown(step)
	case fault.DiskFull:
		s.fill(step)
	case fault.Stop:
		if !srv.Up() {
			return nil
		}
		if err := srv.Stop(); err != nil && srv.Fatal() == nil {
			s.logger.Warn("stop", "node", srv.Name, "err", err) // its disk or network may be broken
		}
		s.after(step, func() error { return s.restart(step.Nodes[0]) })
	case fault.Hold:
		s.isolate(step, nodetest.Outside)
	case paused:
		if !srv.Up() {
			return nil
		}
		resume := srv.Pause()
		s.after(step, func() error { resume(); return nil })
	case fault.Isolate:
		s.isolate(step)
	case diskRollback:
		s.rollBack(step)
	case usurp:
		s.usurp(step)
	case fault.Depose, fault.Deafen:
		if !s.depose(step) {
			return nil
		}
	case fault.Lag:
		l := s.lags[step.Nodes[0]]
		l.set(time.Duration(step.Amount) * time.Millisecond)
		s.after(step, func() error { l.set(0); return nil })
		s.hunt(step, func(p *probe, until time.Duration) { p.huntLagging(step.Nodes[0], until) })
	case fault.OneWay:
		net.Cut(step.Nodes[0], step.Nodes[1])
		s.after(step, func() error { net.Heal(step.Nodes[0], step.Nodes[1]); return nil })
	case packetLoss, blackHole, lowBandwidth, blockedPort, flapping, forgotten:
		s.impair(step)
	case fault.Messages:
		s.messageFaults.set(step.Amount)
		s.after(step, func() error { s.messageFaults.set(0); return nil })
	case fault.ClockJump:
		s.clocks[step.Nodes[0]].jump(time.Duration(step.Amount) * time.Second)
		s.after(step, func() error {
			s.clocks[step.Nodes[0]].jump(-time.Duration(step.Amount) * time.Second)
			return nil
		})
	case fault.ClockRate:
		s.setRates(step.Nodes, step.Amount)
		s.after(step, func() error { s.setRates(step.Nodes, 0); return nil })
	case fault.ClockDown:
		s.clocks[step.Nodes[0]].jump(-time.Duration(step.Amount) * time.Second) // for good
		if err := s.crash(step, 0); err != nil {
			return err
		}
	case fault.Failpoint, fault.Reset:
		s.arm(step)
		return nil // counted when it strikes
	case fault.Transfer:
		s.transfer(nil)
	}
	s.injected[step.Kind]++
	return nil
}

// isolate cuts the step's node off from the other nodes, and from whom else is
// named, until the step ends.
func (s *scenario) isolate(step fault.Step, also ...int) {
	node, others := step.Nodes[0], also
	for i := range s.cluster.Servers {
		if i != node {
			others = append(others, i)
		}
	}
	for _, o := range others {
		s.cluster.Network.CutBoth(node, o)
	}
	s.after(step, func() error {
		for _, o := range others {
			s.cluster.Network.HealBoth(node, o)
		}
		return nil
	})
}

func (s *scenario) crash(step fault.Step, keep int) error {
	for _, i := range step.Nodes {
		srv := s.cluster.Servers[i]
		if !srv.Up() {
			continue
		}
		srv.Crash(keep, s.rng)
		s.crashes[i].Add(1)
		s.injected[fault.Crash]++
		s.after(step, func() error { return s.restart(i) })
	}
	return nil
}

func (s *scenario) restart(i int) error {
	srv := s.cluster.Servers[i]
	if srv.Up() {
		return nil
	}
	if s.disks[i].isFull() && s.startFull(i) {
		return nil
	}
	if err := srv.Start(); err != nil {
		return fmt.Errorf("restart %s: %w", srv.Name, err)
	}
	return nil
}

// transfer has leaders hand their shards over, one after another: half of them to
// anybody, or all to one node.
func (s *scenario) transfer(to *node.Node) {
	var target shardmap.NodeID
	if to != nil {
		target = to.Self().ID
	}
	for _, srv := range s.cluster.Servers {
		if !srv.Up() {
			continue
		}
		for _, g := range srv.Node().Store().Groups() {
			if g.Status().Ready && (to != nil || s.rng.IntN(2) == 0) {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				if err := g.TransferLeadership(ctx, target); err != nil {
					s.logger.Info("transfer", "shard", g.Shard(), "err", err)
				} else {
					s.transfers++
				}
				cancel()
			}
		}
	}
}

// endFaults ends now the faults that were to end before a time, and restarts those of the servers
// that are down.
func (s *scenario) endFaults(before time.Duration, servers []*nodetest.Server) error {
	s.messageFaults.set(0)
	var later []timed
	for len(s.pending) > 0 { // the end of one may have another
		end := s.pending[0]
		s.pending = s.pending[1:]
		if end.at >= before {
			later = append(later, end)
		} else if err := end.do(); err != nil {
			return err
		}
	}
	s.pending = later
	for _, srv := range servers {
		if srv.Fatal() != nil {
			srv.Crash(0, s.rng)
		}
		if err := s.restart(srv.Index); err != nil {
			return err
		}
	}
	return nil
}

// recover ends all faults, and checks what must be true when they are over:
// every shard takes writes, every key is served, and all replicas of a shard hold the same.
func (s *scenario) recover() error {
	if err := s.endFaults(math.MaxInt64, s.cluster.Servers); err != nil {
		return err
	}
	s.endSlowMoves()
	if err := s.settings.finish(); err != nil {
		return err
	}
	if err := s.maintainer.finish(); err != nil {
		return err
	}
	if err := s.factors.finish(); err != nil {
		return fmt.Errorf("returning to replication factor %d: %w", factor, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := s.cluster.AwaitLeaders(ctx); err != nil {
		return fmt.Errorf("a minute after the last fault: %w", err)
	}
	if err := s.upgrader.finish(ctx); err != nil {
		return fmt.Errorf("a minute after the last fault: %w", err)
	}
	if s.mover != nil {
		if err := s.mover.finish(ctx); err != nil {
			return fmt.Errorf("a minute after the last fault: %w", err)
		}
	}
	if err := s.splitter.finish(ctx); err != nil {
		return fmt.Errorf("a minute after the last fault: %w", err)
	}
	if err := s.merger.finish(ctx); err != nil {
		return fmt.Errorf("a minute after the last fault: %w", err)
	}
	if err := s.awaitPlaced(ctx); err != nil {
		return fmt.Errorf("a minute after the last fault: %w", err)
	}
	cl, err := s.open(0xff)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := s.awaitWrites(ctx, cl); err != nil {
		return fmt.Errorf("a minute after the last fault: %w", err)
	}
	if err := s.awaitUnlocked(); err != nil {
		return err
	}
	s.quiet = s.work.Now()
	s.work.Clients = []*client.Client{cl}
	if err := s.work.Settle(ctx, s.work.World); err != nil {
		return err
	}
	if err := s.etcd.settle(); err != nil {
		return err
	}
	return errors.Join(s.compareReplicas(), s.indexes.finish())
}

// awaitWrites waits until every shard takes writes. Where disks were full that is some
// time after they have room again.
func (s *scenario) awaitWrites(ctx context.Context, cl *client.Client) error {
	for _, rec := range s.newestMap().Records() {
		if rec.Shard == shardmap.SystemShard {
			continue
		}
		key := keyInArc("well", rec.Arc) // of nobody's history
		for {
			once, cancel := context.WithTimeout(ctx, callTimeout)
			_, err := cl.Put(once, key, nil)
			cancel()
			if err == nil {
				break
			}
			if ctx.Err() != nil {
				return fmt.Errorf("shard %d takes no writes: %w", rec.Shard, err)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	return nil
}

// keyInArc returns a key with the prefix whose slot is in the range.
func keyInArc(prefix string, arc shardmap.Arc) string {
	key := prefix
	for i := 0; !arc.Contains(shardmap.SlotOf([]byte(key))); i++ {
		key = fmt.Sprint(prefix, i)
	}
	return key
}

// compareReplicas waits until all replicas of every shard are at one index and
// compares their hashes.
func (s *scenario) compareReplicas() error {
	type state struct{ index, hash uint64 }
	var differ error
	began := time.Now()
	for time.Since(began) < s.catchUpLimit() {
		differ = nil
		for _, rec := range s.newestMap().Records() {
			seen := make(map[state][]string)
			for _, srv := range s.cluster.Servers {
				if g, ok := srv.Node().Store().Group(rec.Shard); ok {
					index, hash, err := g.Applied().Hash()
					if err != nil && !errors.Is(err, kverr.Unavailable) { // it is being given a snapshot
						return err
					}
					seen[state{index, hash}] = append(seen[state{index, hash}], srv.Name)
				}
			}
			if len(seen) != 1 {
				differ = errors.Join(differ, fmt.Errorf("shard %d: replicas differ: %v", rec.Shard, seen))
			}
		}
		if differ == nil {
			s.t.Logf("the replicas were equal after %v", time.Since(began))
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	return differ
}

// diskExit is shorter than in production, so that a scenario sees its end.
const diskExit = 5 * time.Second
