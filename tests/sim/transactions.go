package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

var coordinatorPlaces = failpoint.OfCoordinator()

const (
	// crossEvery is how many ordinary plans there are for each that has a cross-shard workload. These
	// cost several times as much as others.
	crossEvery = 20
	// workersPerCrossLoad is enough for transactions to conflict.
	workersPerCrossLoad = 3
	// unlockTimeout is how long locks and records may remain once all shards take writes again.
	unlockTimeout = 15 * time.Second
)

// newTransactionPlan is a random plan with all cross-shard workloads. It has more shards, splits and
// merges than the seed's ordinary plan, and kills coordinators unless it has other traps.
func newTransactionPlan(seed uint64) Plan {
	p := drawPlan(seed, true)
	rng := rand.New(rand.NewPCG(seed, 0x7c05))
	p.Loads, p.Shards, p.Backups, p.Holder = workload.CrossNames(), p.Shards+3, seed%2 == 0, seed%3 == 0
	p.Clients, p.NoMirrors = 2, true
	p.ApplyDelay, p.SplitPause = 6*time.Millisecond, splitPause*2/3
	for len(p.Cuts) < 2*maxCuts {
		p.Cuts = append(p.Cuts, shardmap.Slot(1+rng.IntN(shardmap.Slots-1)))
	}
	if seed%5 == 0 { // the other plans keep exact clocks, which the checks of TTLs need
		p.Steps = append(p.Steps, fault.Sequence(rng, firstFault, pauses, p.Length-2*time.Second, func() fault.Step {
			return drawLeaseStep(rng, fault.ClockRate, p.Nodes)
		})...)
		fault.Sort(p.Steps)
	}
	return withUpgrade(p)
}

// coordinatorTraps cuts the power of one coordinator after another, each after the next step.
func coordinatorTraps(seed uint64, p *Plan) (steps []fault.Step) {
	rng := rand.New(rand.NewPCG(seed, 0xc00d))
	next := int(seed % uint64(len(coordinatorPlaces)))
	for at := between(rng, time.Second, 2*time.Second); at < p.Length-2*time.Second; {
		window := between(rng, time.Second, 4*time.Second) // some are back before the next election
		steps = append(steps, failpointStep(rng, p, at, window, coordinatorPlaces[next:next+1]))
		next, at = (next+1)%len(coordinatorPlaces), at+window
	}
	return steps
}

// staller holds coordinators up between their steps. Messages take no virtual time, so that otherwise
// hardly any operation, split or election would meet an unfinished transaction.
type staller struct {
	mu  sync.Mutex
	rng *rand.Rand
}

// at is called at every failpoint.
func (s *staller) at(place failpoint.Name) {
	if slices.Contains(coordinatorPlaces, place) {
		time.Sleep(s.draw())
	}
}

func (s *staller) draw() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch n := s.rng.IntN(400); {
	case n == 0: // long enough for participants to inquire
		return between(s.rng, time.Second, 2*time.Second)
	case n < 8:
		return between(s.rng, 20*time.Millisecond, 300*time.Millisecond)
	case n < 200:
		return between(s.rng, 0, 10*time.Millisecond)
	}
	return 0
}

// awaitUnlocked waits until no replica has an intent or a transaction record. The clients have
// stopped, so the nodes must get there on their own.
func (s *scenario) awaitUnlocked() error {
	ctx, cancel := context.WithTimeout(context.Background(), unlockTimeout)
	defer cancel()
	for ; ; time.Sleep(100 * time.Millisecond) {
		left := unfinishedTransactions(s.cluster.Servers)
		if left == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("after %v: %w", unlockTimeout, left)
		}
	}
}

func unfinishedTransactions(servers []*nodetest.Server) (left error) {
	for _, srv := range servers {
		for _, g := range srv.Node().Store().Groups() {
			if st := g.Locks().Stats(); st.Intents+st.Keys+st.Records > 0 {
				left = errors.Join(left, fmt.Errorf("%s: shard %d has unfinished transactions: %+v", srv.Name, g.Shard(), st))
			}
		}
	}
	return left
}

func (r Report) commits() int {
	return r.Failpoints[failpoint.TxnCommitted]
}

// committed is an error unless a transaction over several shards was committed, and one that wrote
// several slots was acknowledged.
func (r Report) committed() error {
	if commits := r.commits(); commits == 0 || r.SpanningWrites == 0 {
		return fmt.Errorf("a run without cross-shard transactions proves nothing: %d were committed, %d acknowledged", commits, r.SpanningWrites)
	}
	return nil
}
