package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/workload"
)

// Clients read old keys and write new ones while their database is flushed, amid faults, splits and merges.
// One moment must explain all that they have seen, and which of their writes are left (FL1, FL2).
func TestFL1_FlushesUnderFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		f := &flushes{}
		f.scenario = &scenario{t: t, plan: Plan{Seed: seed, SplitPause: time.Second}, logger: slog.New(slog.DiscardHandler)}
		f.rng = rand.New(rand.NewPCG(seed, 0))
		f.cluster = nodetest.Start(t, nodetest.Options{
			Seed: seed, Shards: 3, Latency: time.Millisecond,
			Failpoints: func(i int) *failpoint.Set { return &f.points[i] },
			Configure:  func(_ int, c *config.Config) { openPorts(c) },
		})
		f.whileResharding(func() {
			for range flushRounds {
				f.newRound().run()
			}
			time.Sleep(2 * time.Second)
		})
		f.must(f.compareReplicas())
	})
}

const (
	flushRounds  = 4
	flushClients = 4
	flushOldKeys = 8
	// flushCalls bounds the calls of one client in a round, which come ever more slowly.
	flushCalls = 24
	// bystanders is a database that only FLUSHALL empties.
	bystanders = "7"
)

type flushes struct {
	queueBackups
	points [3]failpoint.Set
}

// flushRound is one flush with its clients.
type flushRound struct {
	*flushes
	database string
	command  []string
	node     int // that gets the command
	bulk     int // further old keys in one slot

	mu    sync.Mutex
	calls []flushCall
}

// flushCall is a call that has succeeded.
type flushCall struct {
	command      []string
	began, ended time.Time
	reply        respclient.Reply
}

func (c flushCall) String() string {
	return fmt.Sprintf("%v = %v from %s to %s", c.command, c.reply, c.began.Format("04:05.000000"), c.ended.Format("04:05.000000"))
}

func (f *flushes) newRound() *flushRound {
	r := &flushRound{flushes: f, database: strconv.Itoa(3 * f.rng.IntN(2)), node: f.rng.IntN(3)}
	r.command = [][]string{{"FLUSHDB"}, {"FLUSHDB", "ASYNC"}, {"FLUSHALL"}, {"FLUSHALL", "ASYNC"}}[f.rng.IntN(4)]
	if f.rng.IntN(3) == 0 {
		r.bulk = state.MaxListedFlush
	}
	return r
}

func oldKey(i int) string { return fmt.Sprint("old", i) }

func (r *flushRound) run() {
	r.fill()
	var clients sync.WaitGroup
	for i := range flushClients {
		rng := rand.New(rand.NewPCG(r.rng.Uint64(), 0))
		clients.Go(func() { r.work(i, rng) })
	}
	time.Sleep(between(r.rng, 0, 30*time.Millisecond))
	heal := r.injure()
	redis := r.connect(r.node)
	defer redis.Close()
	flush := r.call(redis, r.database, r.command...)
	heal()
	clients.Wait()
	r.must(r.awaitUnlocked())
	r.t.Logf("database %s with %d more keys: %v", r.database, r.bulk, flush)
	r.check(flush)
}

func (r *flushRound) connect(node int) *respclient.Client {
	return respclient.New(r.cluster.Dial, r.portNetwork().Addresses(workload.Redis)[node])
}

// call reports a broken connection as an unknown outcome.
func (r *flushRound) call(redis *respclient.Client, database string, command ...string) flushCall {
	ctx, cancel := context.WithTimeout(r.t.Context(), 30*time.Second)
	defer cancel()
	c := flushCall{command: command, began: time.Now()}
	replies, err := redis.Pipeline(ctx, []string{"SELECT", database}, command)
	c.ended = time.Now()
	if err != nil {
		c.reply = respclient.Reply{Kind: respclient.Error, Text: "OUTCOMEUNKNOWN " + err.Error()}
	} else {
		c.reply = replies[1]
	}
	return c
}

// insist repeats a command until it succeeds.
func (r *flushRound) insist(database string, command ...string) respclient.Reply {
	redis := r.connect(0)
	defer redis.Close()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		c := r.call(redis, database, command...)
		if c.reply.Kind != respclient.Error {
			return c.reply
		}
		if time.Since(began) > time.Minute {
			r.t.Fatalf("%s keeps failing: %v", command[0], c.reply)
		}
	}
}

func (r *flushRound) fill() {
	r.insist(r.database, "FLUSHDB")
	r.insist(bystanders, "SET", oldKey(0), "v")
	spread, bulk := []string{"MSET"}, []string{"MSET"}
	for i := range flushOldKeys {
		spread = append(spread, oldKey(i), "v")
	}
	for i := range r.bulk {
		bulk = append(bulk, fmt.Sprintf("{%s}%d", oldKey(0), i), "v")
	}
	r.insist(r.database, spread...)
	if r.bulk > 0 {
		r.insist(r.database, bulk...)
	}
	for i := range flushClients {
		r.insist(r.database, "SADD", fmt.Sprint("set", i), "old")
	}
}

func (r *flushRound) work(id int, rng *rand.Rand) {
	redis := r.connect(id % 3)
	defer redis.Close()
	for n := range flushCalls {
		time.Sleep(between(rng, 0, time.Duration(1+n*n/16)*time.Millisecond))
		name := fmt.Sprintf("new%d.%d", id, n)
		command := [][]string{
			{"GET", oldKey(rng.IntN(flushOldKeys))},
			{"MGET", oldKey(rng.IntN(flushOldKeys)), oldKey(rng.IntN(flushOldKeys))},
			{"SET", name, "v"},
			{"SET", name, "v"},
			{"MSET", name, "v", "twin" + name, "v"},
			{"SADD", fmt.Sprint("set", id), name},
		}[rng.IntN(6)]
		if c := r.call(redis, r.database, command...); c.reply.Kind != respclient.Error {
			r.mu.Lock()
			r.calls = append(r.calls, c)
			r.mu.Unlock()
		}
	}
}

// injure slows all coordinators down between their steps, and has a fault strike at one of them.
func (r *flushRound) injure() (heal func()) {
	steps := []failpoint.Name{failpoint.TxnBegun, failpoint.TxnPrepared, failpoint.TxnCommitted}
	at, stall := steps[r.rng.IntN(len(steps))], between(r.rng, 0, 25*time.Millisecond)
	fault, victim := r.rng.IntN(6), r.cluster.Servers[r.rng.IntN(3)]
	if fault == 0 {
		victim = r.cluster.Servers[r.node]
	}
	var struck atomic.Bool
	var striking sync.WaitGroup
	rng := rand.New(rand.NewPCG(r.rng.Uint64(), 0))
	for i := range r.points {
		r.points[i].Hook(func(step failpoint.Name) {
			if step == at && i == r.node && struck.CompareAndSwap(false, true) {
				r.strikeFlush(fault, victim, rng, &striking)
			}
			if slices.Contains(steps, step) {
				time.Sleep(stall)
			}
		})
	}
	return func() {
		struck.Store(true)
		time.Sleep(between(r.rng, 0, time.Second))
		striking.Wait()
		for i := range r.points {
			r.points[i].Hook(func(failpoint.Name) {})
			r.cluster.Network.HealBoth(victim.Index, i)
		}
		if victim.PowerCut() {
			victim.Crash(0, r.rng)
			r.must(victim.Start())
		}
	}
}

func (r *flushRound) strikeFlush(fault int, victim *nodetest.Server, rng *rand.Rand, striking *sync.WaitGroup) {
	switch fault {
	case 0, 1:
		victim.CutPowerNow(50, rng)
	case 2:
		r.cluster.Network.CutBoth(victim.Index, (victim.Index+1)%3)
		r.cluster.Network.CutBoth(victim.Index, (victim.Index+2)%3)
	case 3:
		striking.Go(func() { r.transfer(victim.Node()) })
	}
}

// survivors returns the keys of the database, and the members of its sets.
func (r *flushRound) survivors() map[string]bool {
	left := make(map[string]bool)
	for _, key := range r.insist(r.database, "KEYS", "*").Items {
		left[key.Text] = true
	}
	if size := r.insist(r.database, "DBSIZE").Int; int(size) != len(left) {
		r.t.Errorf("DBSIZE is %d, but KEYS finds %d", size, len(left))
	}
	for i := range flushClients {
		for _, member := range r.insist(r.database, "SMEMBERS", fmt.Sprint("set", i)).Items {
			left[member.Text] = true
		}
	}
	return left
}

func (r *flushRound) check(flush flushCall) {
	left := r.survivors()
	flushed := !left[oldKey(0)]
	certain := flush.reply.Code() != "OUTCOMEUNKNOWN"
	if certain && flushed != (flush.reply.Kind != respclient.Error) {
		r.t.Errorf("after %v, the first old key exists: %t", flush, !flushed)
	}
	old := []string{"old", fmt.Sprintf("{%s}0", oldKey(0))}[:1+min(r.bulk, 1)]
	for i := range flushOldKeys {
		old = append(old, oldKey(i))
	}
	for _, key := range old {
		if left[key] == flushed {
			r.t.Errorf("after %v, %s exists: %t, unlike %s", flush, key, left[key], oldKey(0))
		}
	}
	if gone := r.insist(bystanders, "EXISTS", oldKey(0)).Int == 0; gone != (flushed && r.command[0] == "FLUSHALL") {
		r.t.Errorf("after %v, another database is empty: %t", flush, gone)
	}
	latestBefore, earliestAfter := flush, flush
	if !certain {
		earliestAfter.ended = time.Now()
	}
	for _, c := range r.calls {
		before, after := c.sides(left)
		switch {
		case before && after:
			r.t.Errorf("%v is on both sides of %v", c, flush)
		case !flushed && (c.isRead() && after || !c.isRead() && before):
			r.t.Errorf("%v shows a flush, but %v has deleted no old key", c, flush)
		case before && c.began.After(latestBefore.began):
			latestBefore = c
		case after && c.ended.Before(earliestAfter.ended):
			earliestAfter = c
		}
	}
	if flushed && earliestAfter.ended.Before(latestBefore.began) {
		r.t.Errorf("%v has no single moment: it had happened by the end of %v, but not by the start of %v", flush, earliestAfter, latestBefore)
	}
}

func (c flushCall) isRead() bool { return c.command[0] == "GET" || c.command[0] == "MGET" }

// sides says where a call lies if there was a flush. One that found an old key, or whose write is lost, is before it.
func (c flushCall) sides(left map[string]bool) (before, after bool) {
	var later []bool
	switch c.command[0] {
	case "GET":
		later = []bool{c.reply.Text == ""}
	case "MGET":
		later = []bool{c.reply.Items[0].Text == "", c.reply.Items[1].Text == ""}
	case "SET":
		later = []bool{left[c.command[1]]}
	case "MSET":
		later = []bool{left[c.command[1]], left[c.command[3]]}
	case "SADD":
		later = []bool{left[c.command[2]]}
	}
	return slices.Contains(later, false), slices.Contains(later, true)
}
