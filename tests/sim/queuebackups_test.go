package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/workload"
)

// A continuous schedule runs under the queue workload, a fault, splits and merges. Each backup, and times
// between them, must restore the queues as they were then. Only the operations in flight leave any choice.
func TestQueuesAreRestored(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		b := &queueBackups{}
		b.scenario = &scenario{t: t, plan: Plan{Seed: seed, SplitPause: 4 * time.Second}, logger: slog.New(slog.DiscardHandler)}
		b.rng = rand.New(rand.NewPCG(seed, 0))
		b.cluster = nodetest.Start(t, nodetest.Options{
			Seed: seed, Shards: 3, Latency: time.Millisecond, Backups: b.environment, Clock: b.skews.Clock,
			Configure: func(_ int, c *config.Config) { openPorts(c) },
		})
		var err error
		b.kv, err = b.open(0)
		b.must(err)
		defer b.kv.Close()
		b.backUp()
		b.restoreAll()
	})
}

type queueBackups struct {
	scheduledBackups
	kv     *client.Client
	queues workload.Workload
	load   *workload.Load
}

func (b *queueBackups) backUp() {
	b.queues = workload.NewQueues(b.portNetwork(), 4)
	b.load = workload.Start(b.queues, b.kv, b.plan.Seed, workload.Span{Most: 300 * time.Millisecond}, callTimeout)
	defer b.load.Stop()
	b.must(b.cluster.ScheduleBackups(b.t.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 10e6, Continuous: true}))
	b.whileResharding(func() {
		b.strikeWithWrongClock(b.rng.IntN(5), b.awaitProgress())
		b.awaitProgress()
	})
	b.load.Stop()
	b.awaitProgress()
	b.must(b.cluster.ScheduleBackups(b.t.Context(), nil))
}

// whileResharding splits and merges shards until work returns.
func (b *queueBackups) whileResharding(work func()) {
	splits := splitter{s: b.scenario, rng: rand.New(rand.NewPCG(b.plan.Seed, 1))}
	merges := merger{s: b.scenario, rng: rand.New(rand.NewPCG(b.plan.Seed, 2))}
	for range 2 * maxCuts {
		splits.left = append(splits.left, shardmap.Slot(1+b.rng.IntN(shardmap.Slots-1)))
	}
	var both sync.WaitGroup
	quit := make(chan struct{})
	both.Go(func() { splits.run(quit) })
	both.Go(func() { merges.run(quit) })
	defer func() {
		close(quit)
		both.Wait()
		if b.t.Logf("%d splits, %d merges", splits.done, merges.done); splits.done == 0 {
			b.t.Error("no shard was split")
		}
	}()
	work()
}

func (b *queueBackups) restoreAll() {
	b.compare("the cluster", time.Now())
	catalog, err := backup.OpenCatalog(b.t.Context(), &b.bucket)
	b.must(err)
	var fromBackups, fromChanges int
	for _, e := range catalog.Entries() {
		b.must(e.Problem)
		b.must(e.ChangesProblem)
		fromBackups += b.restore(&backup.Past{Manifest: e.Manifest}, e.Manifest.Time)
		if followed := e.Until.Sub(e.Manifest.Time); followed > 0 {
			at := e.Manifest.Time.Add(between(b.rng, 0, followed))
			past, err := backup.FindPast(b.t.Context(), &b.bucket, e.Manifest, at)
			b.must(err)
			fromChanges += b.restore(past, at)
		}
	}
	b.t.Logf("%d writes; restored %d elements from %d backups, and %d at other times", b.load.Writes(), fromBackups, len(catalog.Entries()), fromChanges)
	if fromBackups == 0 || fromChanges == 0 {
		b.t.Error("the scenario has restored too little")
	}
}

// restore replaces the keys of the cluster, and compares them with the history.
func (b *queueBackups) restore(past *backup.Past, at time.Time) (elements int) {
	redis := respclient.New(b.cluster.Dial, b.portNetwork().Addresses(workload.Redis)[0])
	defer redis.Close()
	if reply, err := redis.Do(b.t.Context(), "FLUSHALL"); err != nil || reply.Text != "OK" {
		b.t.Fatalf("FLUSHALL: %v, %v", reply, err)
	}
	restored, err := restores.Restore(b.t.Context(), past, &b.bucket, nil, restores.ClusterTarget{Client: b.kv, Timeout: time.Minute}, restores.RestoreOptions{})
	b.must(err)
	return b.compare(fmt.Sprintf("backup %s (with changes: %t, %+v)", past.ID, past.HasChanges(), restored), at)
}

// compare checks the queues as if all clients had crashed at a time.
func (b *queueBackups) compare(what string, at time.Time) (elements int) {
	ops := interrupted(b.load.Ops(), at.Sub(b.load.Began))
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	b.must(b.queues.Settle(ctx, &workload.World{
		Clients: []*client.Client{b.kv}, ShardOf: slotOf, Timeout: callTimeout, Think: think,
		Now: func() time.Duration { return time.Since(b.load.Began) },
		Record: func(op history.Op) {
			ops = append(ops, op)
			for _, leaf := range op.Leaves {
				elements += len(leaf.List)
			}
		},
	}))
	if err := checker.Join(checker.Queue(ops), checker.Errors(ops)); err != nil {
		b.t.Fatalf("%s at %v: %v", what, at.Sub(b.load.Began), err)
	}
	return elements
}

// interrupted returns what clients knew at a time.
func interrupted(all []history.Op, at time.Duration) (ops []history.Op) {
	for _, op := range all {
		if op.Call > at {
			continue
		}
		if op.Return >= at && op.Outcome == history.Done {
			op.Outcome, op.Sum = history.Unknown, 0
		}
		ops = append(ops, op)
	}
	return ops
}
