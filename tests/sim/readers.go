package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	longestStall = 5 * time.Second
	// readerStalls is the number of stalls in a scenario. One of them is the longest.
	readerStalls = 3
	// readerTimeout outlasts all stalls of a scenario, so no call has a reason to time out.
	readerTimeout = time.Minute
)

// readerScenario has readers of every kind beside transfers and stalls. The seed modulo 3 adds nothing,
// splits, or splits and merges.
type readerScenario struct {
	*books
	*scenario
	clients []*client.Client
	merges  bool
	quit    chan struct{}
	actors  sync.WaitGroup

	mu       sync.Mutex
	stalls   int // that have begun or ended
	outcomes map[string]int
	errs     []error
}

// The suffixes of the outcomes of calls.
const (
	besideStall  = " beside a stall"
	withConflict = " with a conflict"
	withLoss     = " without its snapshot"
)

// runReaders returns how often each call has had each outcome.
func runReaders(t testing.TB, seed uint64) (outcomes map[string]int, err error) {
	r := newReaderScenario(t, seed)
	defer func() {
		for _, kv := range r.clients {
			err = errors.Join(err, kv.Close())
		}
	}()
	if err := r.openClientsAndLedgers(); err != nil {
		return nil, err
	}
	r.startActors()
	if seed%3 > 0 {
		r.actors.Go(func() { r.splitter.run(r.quit) })
	}
	if r.merges {
		r.actors.Go(func() { r.merger.run(r.quit) })
	}
	r.stallNodes()
	close(r.quit)
	r.actors.Wait()
	r.outcomes["splits"], r.outcomes["merges"] = r.splitter.done, r.merger.done
	return r.outcomes, errors.Join(r.check(), errors.Join(r.errs...))
}

func newReaderScenario(t testing.TB, seed uint64) *readerScenario {
	rng := rand.New(rand.NewPCG(seed, 0x4ead))
	s := &scenario{
		t: t, plan: Plan{Seed: seed, SplitPause: 600 * time.Millisecond}, rng: rng, logger: slog.New(slog.DiscardHandler),
		staller: &staller{rng: rand.New(rand.NewPCG(seed, 0x57a1))},
	}
	points := new(failpoint.Set)
	points.Hook(s.staller.at)
	s.cluster = nodetest.Start(t, nodetest.Options{
		Nodes: []int{3, 3, 5}[rng.IntN(3)], Shards: 2 + rng.IntN(3), Seed: seed, Latency: 500 * time.Microsecond,
		WrapDisk: nodetest.BenchmarkDisk, Failpoints: func(int) *failpoint.Set { return points },
	})
	s.merger = &merger{s: s, rng: rand.New(rand.NewPCG(seed, 0x3e19))}
	s.splitter = &splitter{s: s, rng: rand.New(rand.NewPCG(seed, 0x5b18))}
	for range maxCuts {
		s.splitter.left = append(s.splitter.left, shardmap.Slot(1+rng.IntN(shardmap.Slots-1)))
	}
	return &readerScenario{books: new(books), scenario: s, merges: seed%3 == 2, quit: make(chan struct{}), outcomes: make(map[string]int)}
}

// openClientsAndLedgers gives one client slow calls, so that writes come between the steps of its reads.
func (r *readerScenario) openClientsAndLedgers() error {
	for i, opts := range [][]client.Option{nil, nil, {r.slowCalls()}} {
		kv, err := r.open(uint64(i), append(opts, client.WithTimeout(readerTimeout))...)
		if err != nil {
			return err
		}
		r.clients = append(r.clients, kv)
	}
	for _, prefix := range append([]string{archive}, writtenLedgers...) {
		if err := r.openLedger(prefix); err != nil {
			return err
		}
	}
	return nil
}

func (r *readerScenario) startActors() {
	for _, l := range r.ledgers[1:] {
		pause := []time.Duration{10, 100, 500}[r.rng.IntN(3)] * time.Millisecond
		r.repeat(pause, false, func(a *actor) (string, error) { return a.write(l) })
	}
	for _, kind := range readerKinds {
		r.repeat(100*time.Millisecond, kind.mayConflict, func(a *actor) (string, error) { return kind.name, kind.read(a, kind.name) })
	}
}

// repeat starts an actor, which stops after an error that the scenario does not explain.
func (r *readerScenario) repeat(pause time.Duration, mayConflict bool, call func(*actor) (name string, _ error)) {
	a := &actor{readerScenario: r, rng: rand.New(rand.NewPCG(r.rng.Uint64(), 0))}
	r.actors.Go(func() {
		for {
			select {
			case <-r.quit:
				return
			case <-time.After(between(a.rng, 0, pause)):
			}
			if !a.callOnce(mayConflict, call) {
				return
			}
		}
	})
}

// callOnce gives half of the calls a deadline, and reports whether the outcome is allowed.
func (a *actor) callOnce(mayConflict bool, call func(*actor) (string, error)) bool {
	ctx, cancel := context.WithTimeout(context.Background(), readerTimeout)
	defer cancel()
	a.ctx, a.kv = []context.Context{ctx, context.Background()}[a.rng.IntN(2)], a.anyClient()
	stalls, began := a.addStalls(0), time.Now()
	name, err := call(a)
	a.mu.Lock()
	defer a.mu.Unlock()
	lost := errors.Is(err, client.ErrSnapshotGone) || errors.Is(err, client.ErrChanged) || errors.Is(err, client.ErrCompacted)
	conflict := errors.Is(err, client.ErrConflict) && !errors.Is(err, client.ErrTimeout)
	switch {
	case err == nil:
		a.outcomes[name]++
		if stalls%2 == 1 || stalls != a.stalls {
			a.outcomes[name+besideStall]++
		}
	case conflict && (mayConflict || a.merges && name == soleWriter): // a merge can end the history of a range
		a.outcomes[name+withConflict]++
	case lost && a.merges:
		a.outcomes[name+withLoss]++
	default:
		a.errs = append(a.errs, fmt.Errorf("%s has failed after %v: %w", name, time.Since(began), err))
		return false
	}
	return true
}

func (r *readerScenario) addStalls(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stalls += n
	return r.stalls
}

// stallNodes pauses one node at a time.
func (r *readerScenario) stallNodes() {
	longest := r.rng.IntN(readerStalls)
	for i := range readerStalls {
		time.Sleep(between(r.rng, time.Second/2, 3*time.Second/2))
		length := between(r.rng, 300*time.Millisecond, []time.Duration{time.Second, longestStall}[r.rng.IntN(2)])
		if i == longest {
			length = longestStall
		}
		resume := r.cluster.Servers[r.rng.IntN(len(r.cluster.Servers))].Pause()
		r.addStalls(1)
		time.Sleep(length)
		resume()
		r.addStalls(1)
	}
	time.Sleep(time.Second)
}
