package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/tests/fault"
)

// storagePlan is what a seed decides about disks. It is drawn from a source of its
// own, so that the rest of a seed's plan stays what it was.
type storagePlan struct {
	// TinyLogs makes logs so short that a follower that misses a second needs a
	// snapshot.
	TinyLogs bool
	// SlowSnapshots take a second or more, so that much is written meanwhile.
	SlowSnapshots bool
	// SnapshotRate, unless 0, replaces the rate of slow snapshots.
	SnapshotRate int64
	// FastRepairs makes the rate of slow snapshots the default one, which repairs may exceed.
	FastRepairs bool
	// SnapshotFileBytes, unless 0, replaces the size of their files.
	SnapshotFileBytes int
	// Steps cut a node's power, or break its connections, at the next place of some kind
	// in its code that it comes to, wherever in a creation, flush, truncation or install that is.
	Steps []fault.Step
}

// Places that every node comes to all the time (votes are rare, and so have more
// traps), and those on the way of a snapshot, which some node comes to in most plans
// with tiny logs. Shards have been created by then.
var (
	busyPlaces = []failpoint.Name{
		failpoint.FlushBegun, failpoint.FlushDone, failpoint.LogCutBefore, failpoint.LogCut,
		failpoint.LogAppendBefore, failpoint.LogAppendAfter, failpoint.VoteBefore, failpoint.VoteAfter,
		failpoint.MarksWritten, failpoint.MarksReplaced, failpoint.ApplyBefore, failpoint.ApplyAfter,
		failpoint.VoteBefore, failpoint.VoteAfter, failpoint.VoteBefore, failpoint.VoteAfter,
	}
	installPlaces = []failpoint.Name{
		failpoint.SnapshotBegun, failpoint.SnapshotOpened, failpoint.SnapshotFileSent, failpoint.SnapshotSent,
		failpoint.SnapshotStaging, failpoint.SnapshotFileKept, failpoint.SnapshotStaged,
		failpoint.IngestTaken, failpoint.IngestMarked, failpoint.IngestFlushed, failpoint.IngestDone,
		failpoint.IngestLogged, failpoint.IngestCleaned,
	}
)

func newStoragePlan(seed uint64, p *Plan) storagePlan {
	rng := rand.New(rand.NewPCG(seed, 0xd15c))
	s := storagePlan{TinyLogs: rng.IntN(3) > 0, SlowSnapshots: seed%3 == 0, FastRepairs: seed%9 == 0 || seed%9 == 3}
	if !s.TinyLogs || rng.IntN(3) == 0 {
		return s
	}
	if rng.IntN(2) == 0 {
		// Dealt, not drawn: every place gets several traps within allTraps seeds.
		next := int(seed * 3 % uint64(len(busyPlaces)))
		for at := between(rng, time.Second, 3*time.Second); at < p.Length-2*time.Second; {
			window := between(rng, time.Second, 1800*time.Millisecond)
			s.Steps = append(s.Steps, failpointStep(rng, p, at, window, busyPlaces[next:next+1]))
			next, at = (next+1)%len(busyPlaces), at+window
		}
		return s
	}
	// Installs are rare, so there is a trap at one of their steps all the time.
	const window = 2500 * time.Millisecond
	for at := time.Second; at < p.Length-time.Second; at += window {
		step := failpointStep(rng, p, at, window, installPlaces)
		if rng.IntN(3) == 0 { // what the other side was told gets lost, and nothing else
			step.Kind = fault.Reset
		}
		s.Steps = append(s.Steps, step)
	}
	return s
}

// failpointStep is a trap that lasts half the window, and the other half too when
// nothing came to it in the first (see arm).
func failpointStep(rng *rand.Rand, p *Plan, at, window time.Duration, places []failpoint.Name) fault.Step {
	return fault.Step{At: at, Kind: fault.Failpoint, For: window/2 - time.Millisecond, Nodes: rng.Perm(p.Nodes),
		Amount: slices.Index(failpoint.All(), places[rng.IntN(len(places))])}
}

// tune sets a node's store up as the plan wants it.
func (p storagePlan) tune(o *raftstore.Options) {
	if p.TinyLogs {
		o.LogBytesPerShard, o.FlushBytes, o.MaxLogBytes = 2<<10, 4<<10, 256<<10
		o.FlushInterval = 300 * time.Millisecond
	}
	if len(p.Steps) == 0 { // the traps need many snapshots
		o.MaxRetainedLogBytes = 1 << 30
	}
	if p.SlowSnapshots {
		o.SnapshotBytesPerSecond = p.slowRate()
		o.SnapshotFileBytes = cmp.Or(p.SnapshotFileBytes, 2<<10) // so that an interrupted transfer has files to resume from
	}
}

func (p storagePlan) slowRate() int64 { return cmp.Or(p.SnapshotRate, 32<<10) }

// notePiece counts a piece of a snapshot if its node may exceed the rate.
func (s *scenario) notePiece(node int) {
	n := s.cluster.Servers[node].Running()
	if n == nil {
		return
	}
	if limiter := n.Store().Engine().SnapshotRate(); limiter.Elastic() && limiter.Rate() > float64(s.plan.Storage.slowRate()) {
		s.fastPieces.Add(1)
	}
}

// endSlowMoves lifts the snapshot rate with the other faults. A move also copies the change history at
// that rate, so one megabyte of it would take half of the time that the cluster has to recover.
func (s *scenario) endSlowMoves() {
	if s.plan.Nodes > factor {
		for _, srv := range s.cluster.Servers {
			srv.Node().Store().SetSnapshotRate(0)
		}
	}
}

// arm makes the first node that comes to the step's failpoint lose its power, or its
// connections. At the step's end the trap is taken away, and a node without power
// restarted. A trap that nothing came to stays for as long again: after a cut that took
// a leader, nothing may be appended or applied until there is a new one.
func (s *scenario) arm(step fault.Step) {
	at, seed := failpoint.All()[step.Amount], s.plan.Seed^uint64(step.At)
	var sprung atomic.Bool
	for _, i := range step.Nodes {
		srv := s.cluster.Servers[i]
		if !srv.Up() {
			continue
		}
		s.fails[i].Hook(func(got failpoint.Name) {
			if got != at || !sprung.CompareAndSwap(false, true) {
				s.staller.at(got)
				return
			}
			if step.Kind == fault.Reset {
				s.cluster.Network.Reset(i)
				return
			}
			srv.CutPowerNow(keptOf(step), rand.New(rand.NewPCG(seed, 1)))
		})
	}
	s.after(step, func() error {
		if sprung.Load() {
			return s.disarm(step, true)
		}
		step.At += step.For
		s.after(step, func() error { return s.disarm(step, sprung.Load()) })
		return nil
	})
}

// disarm takes the step's trap away, and restarts the node that it struck.
func (s *scenario) disarm(step fault.Step, sprung bool) error {
	if sprung {
		s.injected[step.Kind]++
		if step.Kind == fault.Failpoint {
			s.cutAt[failpoint.All()[step.Amount]]++
		}
	}
	for _, i := range step.Nodes {
		s.fails[i].Hook(s.staller.at)
		if srv := s.cluster.Servers[i]; srv.PowerCut() {
			srv.Crash(keptOf(step), s.rng)
			if err := s.restart(i); err != nil {
				return err
			}
		}
	}
	return nil
}

// keptOf is the percentage of unsynced data that outlives the step's cut.
func keptOf(step fault.Step) int { return []int{0, 50, 100}[step.Amount%3] }

// visits adds up how often the nodes came to each failpoint, and what was shipped.
func (s *scenario) visits(r *Report) {
	r.Failpoints = make(map[failpoint.Name]int)
	r.CutAt = s.cutAt
	for _, f := range s.fails {
		addCounts(r.Failpoints, f.Hits())
	}
}
