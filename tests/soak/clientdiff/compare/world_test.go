package compare

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/tests/soak/clientdiff/plan"
)

// world is the cluster of one run, with a client of the candidate that loads and writes the data.
type world struct {
	*plan.Plan
	t          *testing.T
	cluster    *nodetest.Cluster
	kv         *client.Client
	generation atomic.Int64
}

// execute runs a plan on a new cluster.
func execute(t *testing.T, p *plan.Plan, b build, strict bool) (outcome plan.Outcome) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{Plan: p, t: t}
		w.cluster = nodetest.Start(t, nodetest.Options{
			Nodes: p.Nodes, Shards: p.Shards, Seed: p.Seed, Latency: p.Latency, WrapDisk: nodetest.BenchmarkDisk,
			Tune: func(_ int, o *raftstore.Options) { o.MemTableBytes = 32 << 20 }, // saves the time of compactions
		})
		var endpoints []string
		for _, s := range w.cluster.Servers {
			endpoints = append(endpoints, s.Address())
		}
		view := plan.World{
			Endpoints: strings.Join(endpoints, ","), Dial: w.cluster.Dial, Strike: w.strike, Strict: strict, OneMoment: !strict,
			Generation: func() int { return int(w.generation.Load()) },
		}
		var err error
		w.kv, err = client.Open(t.Context(), view.Endpoints, client.WithDialer(view.Dial), client.WithTimeout(time.Hour))
		w.check(err)
		defer w.kv.Close()

		w.load()
		view.Start = time.Now().Add(2 * time.Second) // the keys that expire at once are removed by then
		if p.SessionExpiry > 0 {
			view.SessionExpired = w.loadSession(view.Start.Add(p.SessionExpiry))
		}
		ctx, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		if p.Writes != plan.Nowhere && p.Writes != plan.Behind {
			writer.Go(func() { w.keepWriting(ctx, view.Start) })
		}
		outcome = b.run(p, view)
	})
	return outcome
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("seed %d: set up the cluster: %v", w.Seed, err)
	}
}

func (w *world) putMany(pairs []client.KV, opts ...client.WriteOption) {
	w.t.Helper()
	if len(pairs) > 0 {
		_, err := w.kv.PutMany(w.t.Context(), pairs, append(opts, client.WithoutRequestID())...)
		w.check(err)
	}
}

func (w *world) load() {
	var lasting, expiring, expired []client.KV
	for i := range w.Keys {
		pair := client.KV{Key: plan.Key(i), Value: w.Value(i)}
		if plan.HasTTL(i) {
			expiring = append(expiring, pair)
		} else {
			lasting = append(lasting, pair)
		}
		if i%100 == 10 {
			expired = append(expired, client.KV{Key: pair.Key + "-expired"})
		}
	}
	w.putMany(lasting)
	w.putMany(expiring, client.WithTTL(24*time.Hour))
	w.putMany(expired, client.WithTTL(time.Millisecond))
	w.check(w.writeGeneration(w.t.Context()))
}

// loadSession returns a time at which the session has certainly expired.
func (w *world) loadSession(expires time.Time) time.Time {
	const precision = 5 * time.Millisecond
	backlog := make([]client.KV, w.Backlog)
	for i := range backlog {
		backlog[i].Key = fmt.Sprint(plan.Session, i)
	}
	w.putMany(backlog, client.WithTTL(time.Until(expires)-precision))
	ttl := time.Until(expires) + precision
	w.putMany([]client.KV{{Key: plan.Session}}, client.WithTTL(ttl))
	return time.Now().Add(ttl + precision)
}

func (w *world) writeGeneration(ctx context.Context) error {
	value := []byte(strconv.FormatInt(w.generation.Load()+1, 10))
	var puts []client.Op
	for _, key := range w.BusyKeys() {
		puts = append(puts, client.OpPut(key, value))
	}
	_, err := w.kv.Txn().Then(puts...).Commit(ctx, client.CrossSlot())
	if err == nil {
		w.generation.Add(1)
	}
	return err
}

// keepWriting begins half a period before the call, so that no write races with the call's first read.
func (w *world) keepWriting(ctx context.Context, start time.Time) {
	for wait := time.Until(start) - w.WritePeriod/2; clock.Sleep(ctx, wait) == nil; wait = w.WritePeriod {
		_ = w.writeGeneration(ctx) // after a failure, it writes the same generation again
	}
}

func (w *world) strike(node string) {
	for _, s := range w.cluster.Servers {
		if string(s.Node().Self().ID) != node {
			continue
		}
		switch w.Fault {
		case plan.Kill:
			s.Crash(0, nil)
		case plan.Hang:
			s.Pause()
		case plan.Stall:
			resume := time.AfterFunc(w.Stall, s.Pause())
			w.t.Cleanup(func() { resume.Stop() })
		}
		return
	}
	w.t.Errorf("seed %d: the cluster has no node %q", w.Seed, node)
}
