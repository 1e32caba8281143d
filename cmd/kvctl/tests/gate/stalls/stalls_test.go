package stalls

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	seed     = flag.Uint64("stalls.seed", 1, "seed for the times of calls and faults")
	onlyRows = flag.String("stalls.rows", "", "regular expression for the kinds of call")
)

const (
	// bound is the default election timeout plus 250 ms.
	bound = 750 * time.Millisecond
	// prompt is the longest time of a call that counts as undisturbed.
	prompt = 100 * time.Millisecond
	// callEvery is the time between two calls of a caller, which does not wait for the earlier one.
	callEvery                   = 90 * time.Millisecond
	shortDeadline, longDeadline = 100 * time.Millisecond, 10 * time.Second
	// warmUp is how long the calls run before a fault, and observed how long after their bound.
	warmUp, observed = 300 * time.Millisecond, 400 * time.Millisecond
)

// call is one use of the cluster. The name is unique.
type call func(ctx context.Context, name string) error

// row is a kind of call.
type row struct {
	name string
	// prepare returns the call of a new caller, which shares no client with others. The names of its
	// calls begin with prefix.
	prepare func(c *cluster, prefix string) call
	// lease is the documented time for which a lease or a lock of the failed node has to run out.
	lease time.Duration
	// overhead is what the call may take in addition, for as long as the node is away.
	overhead time.Duration
	// rarely is what a call takes in a healthy cluster, but so seldom that a short run may not show it.
	rarely time.Duration
	// redirected says that the caller must reach the leader itself.
	redirected bool
	// asksAll says that the call waits for every node that responds, however slowly.
	asksAll bool
}

func rows() []row {
	wanted := regexp.MustCompile(*onlyRows)
	return slices.DeleteFunc(slices.Concat(clientRows, portRows), func(r row) bool { return !wanted.MatchString(r.name) })
}

type fault struct {
	name       string
	inject     func(*cluster)
	keepsRoles bool // the other nodes notice nothing
	// detection is how long the victim waits before it acts like a failed node.
	detection time.Duration
}

var faults = []fault{
	{name: "paused", inject: func(c *cluster) { c.victim.Pause() }},
	{name: "cut off", inject: func(c *cluster) { c.cut(c.everybody(), c.everybody()) }},
	{name: "cannot send", inject: func(c *cluster) { c.cut(c.everybody(), nil) }},
	{name: "cannot receive", inject: func(c *cluster) { c.cut(nil, c.everybody()) }},
	{name: "cut off from nodes", inject: func(c *cluster) { c.cut(c.peers(), c.peers()) }},
	{name: "cut off from clients", inject: func(c *cluster) { c.cut([]int{nodetest.Outside}, []int{nodetest.Outside}) }, keepsRoles: true},
}

var layouts = []layout{{3, 3, 6}, {3, 3, 1}, {5, 3, 6}, {5, 5, 6}}

// caller makes the calls of one cell.
type caller struct {
	row
	deadline time.Duration
	prefix   string
	call     call
	offset   time.Duration
	calls    int
}

type outcome struct {
	began, ended time.Time
	err          error
}

func (o outcome) took() time.Duration { return o.ended.Sub(o.began) }

func newCallers(c *cluster, rng *rand.Rand, rows []row, deadlines []time.Duration) (all []*caller) {
	for _, r := range rows {
		for _, deadline := range deadlines {
			k := &caller{row: r, deadline: deadline + r.overhead, prefix: fmt.Sprintf("c%d/", len(all))}
			k.call, k.offset = r.prepare(c, k.prefix), time.Duration(rng.Int64N(int64(callEvery)))
			if first := k.once(k.nextName(), longDeadline); first.err != nil {
				c.t.Fatalf("%s, without a fault: %v", r.name, first.err)
			}
			all = append(all, k)
		}
	}
	return all
}

func (k *caller) nextName() string {
	k.calls++
	return fmt.Sprintf("%s%04d", k.prefix, k.calls)
}

func (k *caller) once(name string, deadline time.Duration) outcome {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	err := k.call(ctx, name)
	return outcome{began, time.Now(), err}
}

// run starts calls at a fixed rate for some time, and waits for them.
func (k *caller) run(length time.Duration) []outcome {
	time.Sleep(k.offset)
	outcomes := make([]outcome, length/callEvery)
	var calls sync.WaitGroup
	for i := range outcomes {
		name := k.nextName()
		calls.Go(func() { outcomes[i] = k.once(name, k.deadline) })
		time.Sleep(callEvery)
	}
	calls.Wait()
	return outcomes
}

// checkRecovery fails if a call that has failed or was slow ends after the bound.
func (k *caller) checkRecovery(c *cluster, faultAt time.Time, outcomes []outcome) {
	t := c.t
	disturbed := func(o outcome) bool { return o.err != nil || o.took() > prompt+k.overhead }
	// Among five nodes, scans that take turns may first meet the victim long after the fault.
	if i := slices.IndexFunc(outcomes, disturbed); len(c.Servers) > 3 && i >= 0 && outcomes[i].began.After(faultAt) {
		faultAt = outcomes[i].began
	}
	last := outcome{began: faultAt, ended: faultAt}
	for _, o := range outcomes {
		if disturbed(o) && o.ended.After(last.ended) {
			last = o
		}
		if o.err != nil && k.deadline > bound+k.lease+k.overhead+prompt {
			t.Errorf("%s, deadline %v: a call failed after %v: %v", k.name, k.deadline, o.took(), o.err)
		}
	}
	stall := last.ended.Sub(faultAt).Round(time.Millisecond)
	if stall > bound+k.lease {
		t.Errorf("%s, deadline %v: disturbed for %v; the last such call took %v: %v", k.name, k.deadline, stall, last.took(), last.err)
	} else if testing.Verbose() {
		t.Logf("%-36s deadline %-6v stall %v", k.name, k.deadline, stall)
	}
}

func TestScansAndWatchesLeaveAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := fault{inject: func(c *cluster) { c.victim.HangLog() }, detection: 2200 * time.Millisecond}
		wanted := slices.DeleteFunc(rows(), func(r row) bool { return r.name != "scan" && r.name != "watch" })
		runColumn(start(t, layouts[0]), hung, wanted, deadlineSets[0], rand.New(rand.NewPCG(*seed, 0)))
	})
}

// The leader's last heartbeats then time out just before Raft makes it step down.
func TestALeaderStopsReceivingDuringItsHeartbeats(t *testing.T) {
	const beat = 500 * time.Millisecond / 3
	synctest.Test(t, func(t *testing.T) {
		started := time.Now()
		c := start(t, layouts[1])
		puts := slices.DeleteFunc(slices.Clone(clientRows), func(r row) bool { return r.name != "put" })
		k := newCallers(c, rand.New(rand.NewPCG(*seed, 0)), puts, []time.Duration{longDeadline})[0]
		time.Sleep(3*beat - time.Since(started)%beat - 4*syncTime)
		c.must(k.once(k.nextName(), longDeadline).err)
		time.Sleep(beat - time.Since(started)%beat + roundTrip/4)
		c.cut(nil, c.everybody())
		faultAt := time.Now()
		time.Sleep(beat / 2)
		k.checkRecovery(c, faultAt, k.run(bound+observed))
	})
}

// Together, these would have more scans waiting than a node admits, so each line gets its own cluster.
var deadlineSets = [][]time.Duration{
	{shortDeadline, longDeadline},
	{400 * time.Millisecond},
	{time.Second},
	{3 * time.Second},
}

func TestEveryCallRecoversFromASilentNode(t *testing.T) {
	seeds := rand.New(rand.NewPCG(*seed, 0))
	for i, l := range layouts {
		for j, f := range faults {
			for k, deadlines := range deadlineSets {
				rng := rand.New(rand.NewPCG(seeds.Uint64(), 0))
				inGate := i == j%2 && k == 0 // each fault once, with six shards or one
				if !testtier.Pick(t, inGate, inGate, true) {
					continue
				}
				t.Run(fmt.Sprint(l, "/", f.name, "/", deadlines), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { runColumn(start(t, l), f, rows(), deadlines, rng) })
				})
			}
		}
	}
}

// A follower serves these gets itself. Without other calls, its node has not yet found out that the former
// leader is silent when the new one is elected.
func TestHN1_GetsAloneRecoverFromASilentLeader(t *testing.T) {
	names := []string{"gRPC get", "HTTP get", "Redis GET"}
	gets := slices.DeleteFunc(rows(), func(r row) bool { return !slices.Contains(names, r.name) })
	rng := rand.New(rand.NewPCG(*seed, 0))
	for range testtier.Pick(t, 1, 1, 10) {
		for _, f := range faults {
			t.Run(f.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					runColumn(start(t, layouts[0]), f, slices.Clone(gets), []time.Duration{time.Second}, rng)
				})
			})
		}
	}
}

// One kind of call must not depend on what a node or a client has learned from the others.
func TestEachCallRecoversAlone(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	rng := rand.New(rand.NewPCG(*seed, 0))
	for _, r := range rows() {
		for _, f := range faults {
			t.Run(r.name+"/"+f.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					runColumn(start(t, layouts[0]), f, []row{r}, []time.Duration{time.Second}, rng)
				})
			})
		}
	}
}

func runColumn(c *cluster, f fault, rows []row, deadlines []time.Duration, rng *rand.Rand) {
	reachable := slices.DeleteFunc(rows, func(r row) bool { return r.redirected && f.keepsRoles })
	callers := newCallers(c, rng, reachable, deadlines)
	time.Sleep(time.Duration(rng.Int64N(int64(bound)))) // any moment between two heartbeats
	faultAt := time.Now().Add(warmUp + f.detection)
	var running sync.WaitGroup
	for _, k := range callers {
		running.Go(func() { k.checkRecovery(c, faultAt, k.run(warmUp+f.detection+bound+k.lease+observed)) })
	}
	time.Sleep(warmUp)
	f.inject(c)
	running.Wait()
}
