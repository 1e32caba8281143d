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

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// readerTimeout outlasts all faults of a scenario, so no call has a reason to time out.
const readerTimeout = time.Minute

// readerLayout is the cluster of a scenario. Replicas move if it has more nodes than a shard needs.
type readerLayout struct {
	nodes, shards int
	// reshards says that shards are split and merged.
	reshards, crashes bool
}

// readerLayouts are taken in turn by consecutive seeds.
var readerLayouts = []readerLayout{
	{nodes: 3, shards: 1},
	{nodes: 3, shards: 3, reshards: true},
	{nodes: 5, shards: 4, reshards: true},
	{nodes: 3, shards: 1, reshards: true},
	{nodes: 5, shards: 1},
	{nodes: 3, shards: 4, reshards: true, crashes: true},
}

// readerScenario has readers of every kind, on every port, beside writers and faults.
type readerScenario struct {
	*books
	*scenario
	layout  readerLayout
	clients []*client.Client
	loneKV  *client.Client // of the lone ledger's database
	quit    chan struct{}
	actors  sync.WaitGroup

	stalls, restarts, crashes episodes
	downtimes, nodeStalls     []episodes // by node

	mu       sync.Mutex
	outcomes map[string]int
	errs     []error
}

// The suffixes of the outcomes of calls.
const (
	besideStall   = " beside a stall"
	besideRestart = " beside a restart"
	withConflict  = " with a conflict"
	endedByCrash  = " ended by a crash"
)

// errWrongResult is an error that no fault excuses.
var errWrongResult = errors.New("wrong result")

// runReaders returns how often each call has had each outcome.
func runReaders(t testing.TB, seed uint64) (outcomes map[string]int, err error) {
	r := newReaderScenario(t, seed)
	defer func() {
		for _, kv := range append(r.clients, r.loneKV) {
			if kv != nil {
				err = errors.Join(err, kv.Close())
			}
		}
	}()
	if err := r.openClients(); err != nil {
		return nil, err
	}
	err = r.startWriters()
	if err == nil {
		r.startReaders()
		r.startReshaping()
		err = r.injectFaults()
	}
	close(r.quit)
	r.actors.Wait()
	r.outcomes["splits"] = r.splitter.done
	r.outcomes["merges"] = r.merger.done
	r.outcomes["moves"] = r.mover.done
	return r.outcomes, errors.Join(err, r.check(), errors.Join(r.errs...))
}

func newReaderScenario(t testing.TB, seed uint64) *readerScenario {
	layout := readerLayouts[seed%uint64(len(readerLayouts))]
	rng := rand.New(rand.NewPCG(seed, 0x4ead))
	s := &scenario{
		t: t, plan: Plan{Seed: seed, SplitPause: time.Second}, rng: rng, logger: slog.New(slog.DiscardHandler),
		staller: &staller{rng: rand.New(rand.NewPCG(seed, 0x57a1))},
	}
	points := new(failpoint.Set)
	points.Hook(s.staller.at)
	// These disks lose nothing in a crash, and are several times faster than those that can.
	disks := make([]vfs.FS, layout.nodes)
	for i := range disks {
		disks[i] = vfs.NewMem()
	}
	s.cluster = nodetest.Start(t, nodetest.Options{
		Nodes: layout.nodes, Shards: layout.shards, Seed: seed, Latency: 500 * time.Microsecond,
		WrapDisk:   func(i int, _ vfs.FS) vfs.FS { return disks[i] },
		Failpoints: func(int) *failpoint.Set { return points },
		Configure:  func(_ int, c *config.Config) { openPorts(c) },
	})
	for _, srv := range s.cluster.Servers {
		s.ids = append(s.ids, srv.Node().Self().ID)
	}
	s.mover = &mover{s: s, rng: rand.New(rand.NewPCG(seed, 0x30fe)), open: make(map[shardmap.ShardID]route)}
	s.merger = &merger{s: s, rng: rand.New(rand.NewPCG(seed, 0x3e19))}
	s.splitter = &splitter{s: s, rng: rand.New(rand.NewPCG(seed, 0x5b18))}
	for range 2 * maxCuts {
		s.splitter.left = append(s.splitter.left, shardmap.Slot(1+rng.IntN(shardmap.Slots-1)))
	}
	return &readerScenario{
		books: &books{began: time.Now()}, scenario: s, layout: layout, quit: make(chan struct{}),
		downtimes: make([]episodes, layout.nodes), nodeStalls: make([]episodes, layout.nodes),
		outcomes: make(map[string]int),
	}
}

// openClients gives one client slow calls, so that writes come between the steps of its reads.
func (r *readerScenario) openClients() (err error) {
	timeout := client.WithTimeout(readerTimeout)
	for i, opts := range [][]client.Option{nil, nil, {r.slowCalls()}} {
		kv, err := r.open(uint64(i), append(opts, timeout)...)
		if err != nil {
			return err
		}
		r.clients = append(r.clients, kv)
	}
	selection := grpc.WithPerRPCCredentials(database.Selection(loneDatabase))
	r.loneKV, err = r.open(uint64(len(r.clients)), timeout, client.WithDialOptions(selection))
	return err
}

func (r *readerScenario) startWriters() error {
	for _, prefix := range append([]string{lone}, commonLedgers...) {
		kv := r.clients[0]
		if prefix == lone {
			kv = r.loneKV
		}
		l, err := r.openLedger(kv, prefix)
		if err != nil {
			return err
		}
		pause := []time.Duration{20, 100, 500}[r.rng.IntN(3)] * time.Millisecond
		switch prefix {
		case archive:
		case expiring:
			r.repeat(200*time.Millisecond, false, func(a *actor) (string, error) { return a.expire(l) })
		case lone:
			r.repeat(50*time.Millisecond, false, func(a *actor) (string, error) {
				a.kv = kv
				return a.write(l)
			})
		default:
			r.repeat(pause, false, func(a *actor) (string, error) { return a.write(l) })
		}
	}
	return nil
}

func (r *readerScenario) startReaders() {
	for _, kind := range readerKinds {
		r.repeat(600*time.Millisecond, kind.mayConflict, func(a *actor) (string, error) { return kind.name, kind.read(a, kind.name) })
	}
	r.repeat(600*time.Millisecond, false, (*actor).competeForSeat)
}

func (r *readerScenario) startReshaping() {
	if r.layout.reshards {
		r.actors.Go(func() { r.splitter.run(r.quit) })
		r.actors.Go(func() { r.merger.run(r.quit) })
	}
	if r.layout.nodes > factor {
		r.actors.Go(func() { r.mover.run(r.quit) })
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
	began := time.Now()
	stalled := a.stalls.watch()
	restarted := a.restarts.watch()
	crashed := a.crashes.watch()
	name, err := call(a)
	a.mu.Lock()
	defer a.mu.Unlock()
	conflict := errors.Is(err, client.ErrConflict) && !errors.Is(err, client.ErrTimeout)
	// The state of a ledger would be unknown after any other error of its writer.
	writes := name == "Put" || name == "Txn" || name == soleWriter && !conflict
	switch {
	case err == nil:
		a.outcomes[name]++
		if stalled() {
			a.outcomes[name+besideStall]++
		}
		if restarted() {
			a.outcomes[name+besideRestart]++
		}
	case conflict && mayConflict:
		a.outcomes[name+withConflict]++
	case crashed() && !writes && !errors.Is(err, errWrongResult):
		a.outcomes[name+endedByCrash]++
	default:
		a.errs = append(a.errs, fmt.Errorf("%s has failed at %v, after %v (stall: %t, restart: %t): %w",
			name, time.Since(a.began), time.Since(began), stalled(), restarted(), err))
		return false
	}
	return true
}
