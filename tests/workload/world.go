package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
)

// World is what workloads work on. All fields but Holders and Padding are required.
type World struct {
	// Clients are shared by all workers. At least one.
	Clients []*client.Client
	// Cached has a cache.
	Cached *client.Client
	// Holders hold cache leases. The Cache workload needs at least one; those of CrossNames use any.
	Holders []Holder
	// Now is the time since the start of the run.
	Now func() time.Duration
	// Record writes an operation down.
	Record func(history.Op)
	// ShardOf finds a key's shard.
	ShardOf func(key string) shardmap.ShardID
	Seed    uint64
	// Timeout bounds each call.
	Timeout time.Duration
	// Think is how long a worker rests between its calls.
	Think Span
	// Padding follows each value, for workloads of registers that need large packets.
	Padding string

	clients atomic.Int64 // numbers given to workers
	values  atomic.Int64
}

// Span is a range of times: at least Least, below Most.
type Span struct{ Least, Most time.Duration }

// Workload is a kind of work.
type Workload interface {
	// Work works until stop is closed.
	Work(w *World, stop <-chan struct{})
	// Settle makes, when the faults are over and Work has returned, the calls without
	// which checkers could not tell, and ends what still goes on. An error says that the
	// cluster did not answer until ctx ended.
	Settle(ctx context.Context, w *World) error
}

// Names are the workloads other than Cache, in the order of the package's documentation.
func Names() []string {
	names := make([]string, len(makers))
	for i, m := range makers {
		names[i] = m.name
	}
	return names
}

// New makes a workload with so many workers; a name that is neither Cache nor one of
// Names is an error.
func New(name string, workers int) (Workload, error) {
	if name == Cache {
		return &cache{workers: workers}, nil
	}
	for _, m := range makers {
		if m.name == name {
			return m.make(workers), nil
		}
	}
	return nil, fmt.Errorf("%q is no workload; there are: %v", name, Names())
}

var makers = []struct {
	name string
	make func(workers int) Workload
}{
	{registersName, func(n int) Workload { return NewRegisters("register", n) }},
	{"lists", func(n int) Workload {
		return &lists{workers: n, group: newRotation("list", 3, maxListOps, checker.MaxUnknownPerKey)}
	}},
	{"bank", func(n int) Workload { return &bank{workers: n} }},
	{"set", func(n int) Workload { return &set{workers: n} }},
	{countersName, func(n int) Workload { return &counters{workers: n} }},
	{"levels", func(n int) Workload { return &levels{workers: n} }},
	{"watches", func(n int) Workload { return &watches{workers: n} }},
	{"deadlines", func(n int) Workload { return &deadlines{workers: n} }},
	{"locks", func(n int) Workload { return &locks{workers: n} }},
	{"scans", func(n int) Workload { return &scans{workers: n} }},
	{"leases", func(n int) Workload { return &leases{workers: n} }},
	{CrossBank, func(n int) Workload { return &crossBank{workers: n} }},
	{CrossLists, func(n int) Workload {
		return &crossLists{workers: n, group: newRotation(crossPrefix+"list", 1, maxListOps, checker.MaxUnknownPerKey)}
	}},
	{CrossCounters, func(n int) Workload { return &crossCounters{workers: n} }},
}

// worker is one goroutine of a workload.
type worker struct {
	*World
	id     int
	rng    *rand.Rand
	client *client.Client
	// session is the worker's, for workloads that read in sessions.
	session *client.Session
	stop    <-chan struct{}
	timeout time.Duration // of each call

	// port and onUnknown are set in workloads that use several ports. onUnknown is told the key of
	// each write of unknown outcome.
	port      Port
	onUnknown func(key string)
}

// work runs so many workers and waits for them. Each does one thing after another.
func (w *World) work(workers int, stop <-chan struct{}, do func(k *worker)) {
	var all sync.WaitGroup
	for range workers {
		k := w.newWorker(stop)
		all.Go(func() {
			for k.rest() {
				do(k)
			}
		})
	}
	all.Wait()
}

func (w *World) newWorker(stop <-chan struct{}) *worker {
	id := int(w.clients.Add(1))
	return &worker{World: w, id: id, rng: rand.New(rand.NewPCG(w.Seed, uint64(id))), client: w.Clients[id%len(w.Clients)], stop: stop, timeout: w.Timeout}
}

// rest waits a little, and reports whether the worker is to go on.
func (k *worker) rest() bool { return k.restFor(k.Think) }

func (k *worker) restFor(s Span) bool {
	select {
	case <-k.stop:
		return false
	case <-time.After(k.within(s)):
		return true
	}
}

// within draws a time.
func (k *worker) within(s Span) time.Duration {
	return s.Least + time.Duration(k.rng.Int64N(int64(s.Most-s.Least)+1))
}

// stopped reports whether the worker is to end.
func (k *worker) stopped() bool {
	select {
	case <-k.stop:
		return true
	default:
		return false
	}
}

// Value is one that nobody else writes.
func (w *World) Value() string { return w.unique() + w.Padding }

func (w *World) unique() string { return fmt.Sprintf("v%d", w.values.Add(1)) }

// do makes one call, and returns it when it is written down.
func (k *worker) do(op history.Op, call func(ctx context.Context, op *history.Op) error) history.Op {
	ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
	defer cancel()
	return k.doIn(ctx, op, call)
}

func (k *worker) doIn(ctx context.Context, op history.Op, call func(ctx context.Context, op *history.Op) error) history.Op {
	op.Client, op.Call = k.id, k.Now()
	if op.Key != "" {
		op.Shard = k.ShardOf(op.Key)
	}
	k.finish(&op, call(ctx, &op))
	return op
}

// finish records an operation whose call has just returned.
func (k *worker) finish(op *history.Op, err error) {
	op.Return, op.Port = k.Now(), string(k.port)
	op.Outcome = outcome(op, err)
	if err != nil && op.Outcome != history.Done {
		op.Error, op.Strange = err.Error(), strange(err)
	}
	if op.Outcome == history.Unknown && k.onUnknown != nil {
		k.onUnknown(op.Key)
	}
	k.Record(*op)
}

var (
	// errRefused is what a call returns whose own condition did not hold.
	errRefused = errors.New("refused")
	// errNothingWritten is what a call returns that failed before it wrote.
	errNothingWritten = errors.New("nothing written")
	// errResultsLost: what a transaction read was too large to be told again.
	errResultsLost = errors.New("results lost")
	// errContract marks an answer that no fault explains.
	errContract = errors.New("unexpected answer")
)

// strange reports whether an error says that the store, or this package, is wrong. A
// transaction may find more than fits into an answer.
func strange(err error) bool {
	return errors.Is(err, errContract) ||
		errors.Is(err, client.ErrInternal) || errors.Is(err, client.ErrFormat) || errors.Is(err, client.ErrWrongCluster) ||
		errors.Is(err, client.ErrInvalid) && !errors.Is(err, client.ErrTooLarge)
}

func outcome(op *history.Op, err error) history.Outcome {
	var e *client.Error
	switch {
	case err == nil:
		return history.Done
	case errors.Is(err, errRefused):
		return history.Refused
	case errors.Is(err, errNothingWritten):
		return history.NotApplied
	case errors.Is(err, client.ErrConditionFailed):
		if errors.As(err, &e) && e.Exists {
			op.Version = e.Version
		}
		return history.Refused
	case errors.Is(err, client.ErrNotFound) && op.Kind == history.Get:
		return history.Done
	case !op.Writes() && op.Kind != history.Acquire && op.Kind != history.Release && op.Kind != history.Use,
		errors.As(err, &e) && !e.InDoubt:
		return history.NotApplied
	}
	return history.Unknown
}

// putWith is the call of an operation that puts its value.
func (k *worker) putWith(opts ...client.WriteOption) func(context.Context, *history.Op) error {
	return func(ctx context.Context, op *history.Op) error {
		r, err := k.client.Put(ctx, op.Key, []byte(op.Value), opts...)
		op.Version = r.Version
		return err
	}
}

// getFrom is the call of an operation that reads its key.
func getFrom(c *client.Client, opts ...client.ReadOption) func(context.Context, *history.Op) error {
	return func(ctx context.Context, op *history.Op) error {
		item, err := c.Get(ctx, op.Key, opts...)
		noteItem(op, item)
		return err
	}
}

// noteItem puts the answer to a get into its operation.
func noteItem(op *history.Op, item client.Item) {
	op.Value, op.Version = string(item.Value), item.Version
	op.By, op.Node = item.Served.By.String(), item.Served.Node
	if item.Served.By == client.ServedByLease {
		op.AsOf = item.Served.ShardVersion
	} else {
		op.View = item.Served.ShardVersion
	}
}

// Rotation is names of keys, or of groups of keys, each left for a fresh one when it
// has had enough operations or too many of unknown outcome. Safe for concurrent use.
type Rotation struct {
	prefix             string
	maxOps, maxUnknown int
	mu                 sync.Mutex
	uses               []use
	next               int
}

type use struct {
	name         string
	ops, unknown int
}

func newRotation(prefix string, names, maxOps, maxUnknown int) *Rotation {
	r := &Rotation{prefix: prefix, maxOps: maxOps, maxUnknown: maxUnknown, uses: make([]use, names)}
	for i := range r.uses {
		r.uses[i] = r.fresh()
	}
	return r
}

func (r *Rotation) fresh() use {
	r.next++
	return use{name: fmt.Sprintf("%s-%d", r.prefix, r.next)}
}

// Fresh is a name that Pick does not choose.
func (r *Rotation) Fresh() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fresh().name
}

// Pick chooses a name and counts an operation on it.
func (r *Rotation) Pick(rng *rand.Rand) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := &r.uses[rng.IntN(len(r.uses))]
	if u.ops >= r.maxOps || u.unknown >= r.maxUnknown {
		*u = r.fresh()
	}
	u.ops++
	return u.name
}

// Unknown counts an operation of unknown outcome.
func (r *Rotation) Unknown(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.uses {
		if r.uses[i].name == name {
			r.uses[i].unknown++
		}
	}
}

// All is every name there ever was.
func (r *Rotation) All() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := make([]string, r.next)
	for i := range names {
		names[i] = fmt.Sprintf("%s-%d", r.prefix, i+1)
	}
	return names
}

// settleReads gets keys until each has answered. Several at a time.
func settleReads(ctx context.Context, w *World, keys []string, call func(ctx context.Context, k *worker, key string) error) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(32)
	for _, key := range keys {
		all.Go(func() error {
			if err := call(ctx, w.newWorker(nil), key); err != nil {
				return fmt.Errorf("after the faults, %s: %w", key, err)
			}
			return nil
		})
	}
	return all.Wait()
}

func isNotFound(err error) bool { return errors.Is(err, client.ErrNotFound) }

// unless is an error unless the operation is done.
func unless(op history.Op) error {
	if op.Outcome != history.Done {
		return errors.New(op.Error)
	}
	return nil
}

// settleGet is one final read.
func settleGet(ctx context.Context, k *worker, key string) error {
	return unless(k.doIn(ctx, history.Op{Kind: history.Get, Key: key}, getFrom(k.client)))
}
