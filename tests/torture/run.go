package torture

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/fault/host"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/lines"
	"github.com/ringfort/ringfort/tests/workload"
)

// run is one run under way.
type run struct {
	Options
	plan     plan
	cluster  *local.Cluster
	nodes    *processes
	injector *injector
	lines    lines.Lines
	tally    fault.Tally
	view     *view
	start    time.Time

	clients  []*client.Client
	cached   *client.Client
	holders  []workload.Holder
	hosts    []*host.Host // of the holders
	loads    []*load
	timeline timeline
	outages  *outages
	sampler  *sampler
	admin    administration

	checked workload.Run // what checkers have to know

	mu       sync.Mutex
	injected []Injected
	active   map[int]fault.Kind
	verify   []string // outcomes of comparisons
	wrong    []string // violations that were seen at once
	trouble  []error  // what kept the run from its end
}

// load is one workload with its history.
type load struct {
	name     string
	world    *workload.World
	workload workload.Workload
	history  history.Recorder
}

// Injected is a fault of the report's timeline.
type Injected struct {
	fault.Step
	Sequence int                `json:"strand"`
	Began    time.Duration      `json:"began"`
	Ended    time.Duration      `json:"ended"`
	Nodes    []string           `json:"node_names"`
	Missed   bool               `json:"missed,omitempty"`
	Seen     map[string]float64 `json:"seen,omitempty"` // on all nodes while it was there, whatever else was
	// Recovery is how long after its end some shard did not answer yet.
	Recovery time.Duration `json:"recovery"`
}

// Run carries a run out. It returns a report also when the run was violated or
// incomplete; the error is for what kept it from beginning at all.
func Run(ctx context.Context, o Options) (*Report, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	r := &run{Options: o, plan: drawPlan(o), active: make(map[int]fault.Kind)}
	if err := r.up(ctx); err != nil {
		return nil, errors.Join(err, r.down())
	}
	r.torture(ctx)
	r.settle(ctx)
	if err := r.down(); err != nil {
		r.fail(fmt.Errorf("stop the cluster: %w", err))
	}
	r.Progress(Progress{Elapsed: r.now(), Of: r.Duration, Phase: PhaseJudging, Faults: r.tally.Total()})
	return r.report(), nil
}

func (r *run) now() time.Duration { return time.Since(r.start) }

func (r *run) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trouble = append(r.trouble, err)
}

// up starts the cluster and everything that looks at it.
func (r *run) up(ctx context.Context) (err error) {
	if r.cluster, err = local.At(filepath.Join(r.Dir, "cluster")); err != nil {
		return err
	}
	if r.cluster.Exists() {
		return fmt.Errorf("%s already contains a cluster", r.cluster.Dir())
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	cfg := local.Config{Nodes: r.Nodes, Shards: r.Shards, Secure: r.Secure, Binary: r.Binary, NodeFlags: nodeFlags(), FirstPort: r.firstPort(), Note: r.Note}
	if r.LeaderLeases {
		cfg.NodeFlags = append(cfg.NodeFlags, "--leader-leases", "on")
	}
	report, err := r.cluster.Up(ctx, cfg)
	if err != nil {
		return err
	}
	if r.nodes, err = newProcesses(r.cluster, local.Config{FirstPort: r.firstPort(), Note: r.Note}); err != nil {
		return err
	}
	if r.view, err = askView(ctx, r.cluster, report.Endpoints()); err != nil {
		return err
	}
	for range 4 {
		c, err := r.open(ctx, report.Endpoints())
		if err != nil {
			return err
		}
		r.clients = append(r.clients, c)
	}
	if r.cached, err = r.open(ctx, report.Endpoints(), client.WithCache(8<<20)); err != nil {
		return err
	}
	if r.Leases {
		if err := r.openHolders(ctx, report.Endpoints()); err != nil {
			return err
		}
	}
	r.start = time.Now()
	r.outages = newOutages(r.now)
	r.sampler = &sampler{nodes: r.nodes, now: r.now}
	leader := func(ctx context.Context, rng *rand.Rand) (int, bool) { return leaderOf(ctx, r.cluster, rng) }
	transferRand := rand.New(rand.NewPCG(r.Seed, 0x7a5f))
	var transferLock sync.Mutex
	r.injector = &injector{nodes: r.nodes, lines: &r.lines, hosts: r.hosts, tally: &r.tally, leader: leader, transfer: func(ctx context.Context) int {
		transferLock.Lock()
		defer transferLock.Unlock()
		return transfers(ctx, r.cluster, transferRand)
	}}
	r.injector.move = func(ctx context.Context, rng *rand.Rand) bool { return moveReplica(ctx, r.cluster, rng) }
	r.injector.split = func(ctx context.Context, rng *rand.Rand) bool { return splitShard(ctx, r.cluster, rng, r.view.cuts) }
	r.injector.merge = func(ctx context.Context, rng *rand.Rand) bool { return mergeShards(ctx, r.cluster, rng) }
	return r.makeLoads(ctx)
}

func (r *run) open(ctx context.Context, endpoints []string, more ...client.Option) (*client.Client, error) {
	security, err := r.cluster.Credentials()
	if err != nil {
		return nil, err
	}
	opts := []client.Option{client.WithDialer(r.lines.Dial), client.WithBlock(), client.WithTransportCredentials(security)}
	return client.Open(ctx, target(endpoints), append(opts, more...)...)
}

// How workers go about: the pace makes some thousand operations a second with all
// workloads, which leaves two cores time for the nodes.
const timeout = 1500 * time.Millisecond

var think = workload.Span{Least: 0, Most: 12 * time.Millisecond}

func (r *run) makeLoads(ctx context.Context) error {
	if r.throughPorts() {
		r.checked.Ports = r.ports()
	}
	for i, name := range r.Workloads {
		w, err := r.newWorkload(ctx, name)
		if err != nil {
			return err
		}
		l := &load{name: name, workload: w}
		l.world = &workload.World{
			Clients: r.clients, Cached: r.cached, Holders: r.holders, Now: r.now, ShardOf: r.view.shardOf,
			Seed: r.Seed ^ uint64(i+1)<<32, Timeout: timeout, Think: think,
			Record: func(op history.Op) {
				l.history.Add(op)
				if calls(op.Kind) {
					r.timeline.add(op.Call, op.Return, op.Outcome == history.Done || op.Outcome == history.Refused, op.Outcome == history.Unknown)
				}
			},
		}
		r.loads = append(r.loads, l)
	}
	return nil
}

// calls reports whether the kind is a call, and no message of a watch.
func calls(k history.Kind) bool {
	return !slices.Contains([]history.Kind{history.Watch, history.Changes, history.Progress, history.Reset, history.Seen}, k)
}

// torture works and lets faults strike until the time is over.
func (r *run) torture(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.Duration)
	defer cancel()
	stop := make(chan struct{})
	var work, watch sync.WaitGroup
	for _, l := range r.loads {
		work.Go(func() { l.workload.Work(l.world, stop) })
	}
	for _, shard := range r.view.shards {
		c := r.clients[int(shard)%len(r.clients)]
		watch.Go(func() {
			if err := r.outages.probe(ctx, c, shard, r.view.keyIn(shard, "probe")); err != nil {
				r.wrongly("%v", err)
				cancel()
			}
		})
	}
	watch.Go(func() { r.sampler.run(ctx) })
	watch.Go(func() {
		if err := r.admin.run(ctx, r.cluster, rand.New(rand.NewPCG(r.Seed, 0xad))); err != nil {
			r.wrongly("%v", err)
			cancel()
		}
	})
	watch.Go(func() { r.progress(ctx) })
	if r.Verify != nil {
		watch.Go(func() { r.compareMeanwhile(ctx) })
	}
	var sequences sync.WaitGroup
	for i, steps := range r.plan.sequences {
		sequences.Go(func() { r.sequence(ctx, i, steps) })
	}
	<-ctx.Done()
	sequences.Wait()
	watch.Wait()
	close(stop)
	work.Wait()
}

// sequence makes one fault strike after the other.
func (r *run) sequence(ctx context.Context, which int, steps []fault.Step) {
	rng := rand.New(rand.NewPCG(r.Seed, 0x57a+uint64(which)))
	for _, step := range steps {
		if !rest(ctx, step.At-r.now()) {
			return
		}
		r.one(ctx, rng, which, step)
	}
}

// one makes one fault strike and ends it. Its end is brought about whatever ctx says.
func (r *run) one(ctx context.Context, rng *rand.Rand, which int, step fault.Step) {
	whole := context.WithoutCancel(ctx)
	s := Injected{Step: step, Sequence: which, Began: r.now()}
	r.mu.Lock()
	r.active[which] = step.Kind
	r.mu.Unlock()
	end, err := r.injector.inject(whole, rng, &s.Step)
	for _, i := range s.Step.Nodes {
		s.Nodes = append(s.Nodes, r.nodes.names[i])
	}
	if step.Kind.OfClient() {
		s.Nodes = []string{holderName(step.Client)}
	}
	if err != nil {
		r.fail(fmt.Errorf("%s of %v: %w", step.Kind, s.Nodes, err))
	}
	rest(ctx, s.Began+step.For-r.now())
	struck, err := end(whole)
	s.Missed = !struck
	if err != nil {
		r.fail(fmt.Errorf("undo %s of %v: %w", step.Kind, s.Nodes, err))
	}
	s.Ended = r.now()
	r.mu.Lock()
	delete(r.active, which)
	r.injected = append(r.injected, s)
	r.mu.Unlock()
}

// rest waits, and reports whether ctx allows to go on.
func rest(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	return clock.Sleep(ctx, d) == nil
}

// compareMeanwhile compares replicas again and again while faults strike. That they
// cannot be compared is no wonder then.
func (r *run) compareMeanwhile(ctx context.Context) {
	for rest(ctx, compareEvery) {
		r.compare(ctx, compareTime)
	}
}

const (
	compareEvery = 15 * time.Second
	compareTime  = 10 * time.Second
)

func (r *run) compare(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	endpoints, err := r.cluster.Endpoints()
	if err == nil {
		err = r.Verify(ctx, endpoints, r.cluster.Certs())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.verify = append(r.verify, "equal")
	case errors.Is(err, ErrDiffer):
		r.verify = append(r.verify, "different")
		r.wrong = append(r.wrong, fmt.Sprintf("at %s: %v", r.now().Round(time.Second), err))
	default:
		r.verify = append(r.verify, "not compared")
	}
	return err
}

// settle ends all faults and waits until the cluster is well, has the workloads read
// what is left to read, and compares the replicas.
func (r *run) settle(ctx context.Context) {
	r.Progress(Progress{Elapsed: r.now(), Of: r.Duration, Phase: PhaseSettling, Faults: r.tally.Total()})
	ctx, cancel := context.WithTimeout(ctx, 2*clusterTimeout)
	defer cancel()
	well := func() error {
		if ctx.Err() != nil {
			return context.Cause(ctx) // somebody ended the run
		}
		if err := r.nodes.healAll(ctx); err != nil {
			return fmt.Errorf("after the faults: %w", err)
		}
		if _, err := r.cluster.Up(ctx, local.Config{FirstPort: r.firstPort(), Note: r.Note}); err != nil {
			return fmt.Errorf("after the faults, the cluster is not serving: %w", err)
		}
		return nil
	}()
	r.checked.Quiet, r.checked.Honest = r.now(), r.plan.honest()
	if r.plan.has(fault.ClockRate) {
		r.checked.RateErrorPPM = fault.MaxRatePPM
	}
	if well != nil {
		r.fail(well)
		cancel() // the workloads have to end all the same
	} else {
		r.awaitUnlocked(ctx)
	}
	var all sync.WaitGroup
	for _, l := range r.loads {
		all.Go(func() {
			if err := l.workload.Settle(ctx, l.world); err != nil && well == nil {
				r.fail(fmt.Errorf("%s: %w", l.name, err))
			}
		})
	}
	all.Wait()
	if well == nil {
		var err error
		if r.checked.Final, err = workload.Final(ctx, r.loads[0].world); err != nil {
			r.fail(fmt.Errorf("full scan after the faults: %w", err))
		}
		r.checked.Settled = len(r.trouble) == 0
	}
	if r.Verify != nil && well == nil {
		if err := r.compare(ctx, clusterTimeout); err != nil && !errors.Is(err, ErrDiffer) {
			r.fail(fmt.Errorf("compare replicas after the faults: %w", err))
		}
	}
	crashed, err := crashes(r.cluster, r.nodes.names) // before a file is damaged, which may end a node in any way
	if err != nil {
		r.fail(fmt.Errorf("read the node logs: %w", err))
	}
	for _, what := range crashed {
		r.wrongly("%s", what)
	}
	if well == nil && len(r.Faults) > 0 {
		r.Progress(Progress{Elapsed: r.now(), Of: r.Duration, Phase: PhaseLastFaults, Faults: r.tally.Total()})
		r.lastFaults(ctx)
	}
}

// down ends clients and processes.
func (r *run) down() error {
	var errs []error
	for _, c := range append(r.clients, r.cached) {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	for _, h := range r.holders {
		errs = append(errs, h.Close())
	}
	for _, h := range r.hosts {
		h.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), clusterTimeout)
	defer cancel()
	if r.cluster != nil && r.cluster.Exists() {
		_, err := r.cluster.Down(ctx, false)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// progress tells once a second.
func (r *run) progress(ctx context.Context) {
	last := 0
	for tick := time.NewTicker(time.Second); ; {
		select {
		case <-ctx.Done():
			tick.Stop()
			return
		case <-tick.C:
		}
		done, _, _ := r.timeline.total()
		p := Progress{Elapsed: r.now(), Of: r.Duration, Phase: PhaseFaults, Done: done, PerSecond: done - last, Faults: r.tally.Total()}
		last = done
		r.mu.Lock()
		for _, k := range r.active {
			p.Active = append(p.Active, k)
		}
		r.mu.Unlock()
		slices.Sort(p.Active)
		p.Down = r.outages.down()
		r.Progress(p)
	}
}

// down are the shards that do not answer now.
func (o *outages) down() (shards []uint64) {
	now := o.now()
	o.mu.Lock()
	defer o.mu.Unlock()
	for s, last := range o.last {
		if now-last > time.Second {
			shards = append(shards, uint64(s))
		}
	}
	slices.Sort(shards)
	return shards
}
