package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	directoryWorkers = 8
	// busyWriters keep a range from being unchanged for as long as a transaction takes.
	busyWriters = 3
)

// newDirectoryPlan draws a plan whose clients read ranges while shards are split and merged and lose
// their history. Faults follow one another, because a range without a hash tag needs every shard.
func newDirectoryPlan(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0xd125))
	p := Plan{
		Seed: seed, Nodes: []int{3, 3, 5, 3, 3, 6, 3}[seed%7], Shards: 2 + rng.IntN(2), Clients: 1, Sluggish: -1, Length: 6 * time.Second,
		Loads: []string{workload.Directories}, NoMirrors: true, ApplyDelay: 6 * time.Millisecond, SplitPause: splitPause * 2 / 5,
		Retention: []retention{"", retainAll, retainNothing, retainLittle, retainNothing}[seed%5],
		Purges:    seed%3 == 0, Backups: rng.IntN(6) == 0, Holder: rng.IntN(4) == 0, SlowCalls: true,
	}
	p.Storage.TinyLogs = rng.IntN(2) == 0
	for range maxCuts {
		p.Cuts = append(p.Cuts, shardmap.Slot(1+rng.IntN(shardmap.Slots-1)))
	}
	kinds := []fault.Kind{
		fault.Crash, fault.Crash, fault.CrashAll, fault.Stop, fault.Hold, fault.Isolate, fault.OneWay,
		fault.Messages, fault.Lag, fault.Lag, fault.Transfer,
	}
	p.Steps = fault.Sequence(rng, fault.Span{Least: time.Second, Most: 2 * time.Second}, fault.Span{Most: time.Second / 2}, p.Length-time.Second, func() fault.Step {
		step := drawStepOf(rng, kinds[rng.IntN(len(kinds))], p.Nodes)
		step.For /= 2
		return step
	})
	if rng.IntN(4) == 0 {
		p.Steps = append(p.Steps, coordinatorTraps(seed, &p)...)
		fault.Sort(p.Steps)
	}
	return p
}

// slowCalls delays the start of a client's RPCs, so that writes come between the views of one scan, and
// between the views and their check.
func (s *scenario) slowCalls() client.Option {
	return client.WithDialOptions(
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			time.Sleep(s.staller.draw())
			return call(ctx, method, req, reply, cc, opts...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			time.Sleep(s.staller.draw())
			return open(ctx, desc, cc, method, opts...)
		}),
	)
}

// demandBusyRanges checks P11 for the readers and writers of busy ranges, once the faults are over.
func (s *scenario) demandBusyRanges() error {
	if !slices.Contains(s.plan.Loads, workload.Directories) {
		return nil
	}
	kv, err := s.open(0xfe)
	if err != nil {
		return err
	}
	p := newProgressChecker()
	demandBusyRange(p, kv, []string{"{busy}/", "busy/"}[s.plan.Seed%2])
	s.waits = p.waits
	return errors.Join(p.violation(), kv.Close())
}

func demandBusyRange(p *progressChecker, kv *client.Client, prefix string) {
	var writers, readers sync.WaitGroup
	reading, done := context.WithCancel(p.ctx)
	for i := range busyWriters {
		key := fmt.Sprint(prefix, i)
		write := func(ctx context.Context) (err error) {
			if i == 0 {
				_, err = kv.Txn().Then(client.OpAdd(key, 1), client.OpAdd("busy-writes", 1)).Commit(ctx, client.CrossSlot())
			} else {
				_, err = kv.Put(ctx, key, nil)
			}
			return err
		}
		writers.Go(func() {
			for reading.Err() == nil {
				p.demand("a write to a busy range", requestBound, write)
			}
		})
	}
	for what, read := range rangeDemands(kv, prefix) {
		readers.Go(func() { p.demand(what+" of "+prefix, requestBound, read) })
	}
	readers.Wait()
	done()
	writers.Wait()
}

func rangeDemands(kv *client.Client, prefix string) map[string]func(context.Context) error {
	keys := client.Prefix(prefix)
	scan := func(tx *client.Tx) error {
		for _, err := range tx.Scan(keys) {
			if err != nil {
				return err
			}
		}
		time.Sleep(10 * time.Millisecond) // longer than a put takes
		return nil
	}
	return map[string]func(context.Context) error{
		"a Count": func(ctx context.Context) error {
			_, err := kv.Count(ctx, keys)
			return err
		},
		"a View": func(ctx context.Context) error { return kv.View(ctx, scan) },
		"a slow View": func(ctx context.Context) error {
			return kv.View(ctx, func(tx *client.Tx) error {
				first := scan(tx)
				time.Sleep(1100 * time.Millisecond) // longer than a hold
				return errors.Join(first, scan(tx))
			})
		},
		"an Update": func(ctx context.Context) error {
			return kv.Update(ctx, func(tx *client.Tx) error {
				defer tx.Add(prefix+"updates", 1)
				return scan(tx)
			})
		},
		"an Empty": func(ctx context.Context) error {
			_, err := kv.Txn().If(client.Empty(keys)).Else(client.OpAdd("busy-comparisons", 1)).Commit(ctx, client.CrossSlot())
			return err
		},
	}
}
