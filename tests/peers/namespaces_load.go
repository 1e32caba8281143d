package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/workload"
)

// fillNamespace puts keys with random values.
func fillNamespace(ctx context.Context, c *clientv3.Client, keys, valueSize int) error {
	batch := min(128, (1<<20)/valueSize)
	var next atomic.Int64
	return each(ctx, 8, func(ctx context.Context, writer int) error {
		random := workload.NewValues(1, writer)
		for {
			end := int(next.Add(int64(batch)))
			var ops []clientv3.Op
			for i := end - batch; i < min(end, keys); i++ {
				ops = append(ops, clientv3.OpPut(key(i), string(random.Fill(make([]byte, valueSize)))))
			}
			if len(ops) == 0 {
				return nil
			}
			if _, err := c.Txn(ctx).Then(ops...).Commit(); err != nil {
				return err
			}
		}
	})
}

// listInPages reads all keys as Kubernetes does, and checks their number.
func listInPages(ctx context.Context, c *clientv3.Client, want int) error {
	from, revision := "bench/", int64(0)
	for listed := 0; ; {
		page, err := c.Get(ctx, from, clientv3.WithRange("bench0"), clientv3.WithLimit(500), clientv3.WithRev(revision))
		if err != nil {
			return err
		}
		if int(page.Count) != want-listed {
			return fmt.Errorf("after %d of %d keys, a page counts %d more", listed, want, page.Count)
		}
		if !page.More {
			return nil
		}
		listed += len(page.Kvs)
		from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
		revision = cmp.Or(revision, page.Header.Revision)
	}
}

// neighborLoad is what a busy namespace does.
type neighborLoad struct {
	name    string
	callers int
	once    bool
	request func(context.Context) error
}

func (b *namespacesBench) loadsOf(c *clientv3.Client) []neighborLoad {
	var puts atomic.Int64
	put := func(size int) func(context.Context) error {
		value := string(workload.NewValues(1, 0).Fill(make([]byte, size)))
		return func(ctx context.Context) error {
			_, err := c.Put(ctx, fmt.Sprint("flood/", puts.Add(1)%1000), value)
			return err
		}
	}
	return []neighborLoad{
		{"Nothing", 1, false, func(ctx context.Context) error { return clock.Sleep(ctx, time.Second) }},
		{"Lists all keys in one request", 1, false, func(ctx context.Context) error {
			all, err := c.Get(ctx, "bench/", clientv3.WithPrefix())
			return cmp.Or(err, require(err != nil || len(all.Kvs) == b.keys, "keys are missing"))
		}},
		{"Lists all keys in pages of 500", 1, false, func(ctx context.Context) error { return listInPages(ctx, c, b.keys) }},
		{"Puts of 256 bytes", 256, false, put(256)},
		{"Deletes all keys in one request", 1, true, func(ctx context.Context) error {
			_, err := c.Delete(ctx, "bench/", clientv3.WithPrefix())
			return err
		}},
		{"Puts of 1 MiB", 16, false, put(1 << 20)},
	}
}

// neighbors times a quiet namespace beside a busy one in the same shard.
func (b *namespacesBench) neighbors(ctx context.Context) error {
	busy, err := b.open(ctx, "busy")
	if err != nil {
		return err
	}
	defer busy.Close()
	quiet, err := b.open(ctx, "quiet")
	if err != nil {
		return err
	}
	defer quiet.Close()
	if err := fillNamespace(ctx, busy, b.keys, 32); err != nil {
		return err
	}
	printHeader("The busy namespace", "Callers", "Its requests per second", "Neighbor's median, ms", "99th percentile", "Longest")
	for _, load := range b.loadsOf(busy) {
		if err := b.timeBeside(ctx, quiet, load); err != nil {
			return fmt.Errorf("%s: %w", load.name, err)
		}
	}
	return nil
}

func (b *namespacesBench) timeBeside(ctx context.Context, quiet *clientv3.Client, load neighborLoad) error {
	began := time.Now()
	var requests atomic.Int64
	ended := make(chan error, 1)
	go func() {
		ended <- each(ctx, load.callers, func(ctx context.Context, _ int) (err error) {
			for more := true; more && err == nil; more = !load.once && time.Since(began) < b.duration {
				err = load.request(ctx)
				requests.Add(1)
			}
			return err
		})
	}()
	var took []time.Duration
	var err error
	for err == nil && (len(ended) == 0 || len(took) == 0) {
		start := time.Now()
		if len(took)%2 == 0 {
			_, err = quiet.Put(ctx, "key", "value")
		} else {
			_, err = quiet.Get(ctx, "key")
		}
		took = append(took, time.Since(start))
		err = cmp.Or(err, clock.Sleep(ctx, 5*time.Millisecond))
	}
	if err := errors.Join(err, <-ended); err != nil {
		return err
	}
	slices.Sort(took)
	at := func(percent int) string { return fmt.Sprintf("%.1f", took[(len(took)-1)*percent/100].Seconds()*1000) }
	rate := float64(requests.Load()) / time.Since(began).Seconds()
	printCells(load.name, fmt.Sprint(load.callers), fmt.Sprintf("%.2f", rate), at(50), at(99), at(100))
	return nil
}

// large fills a namespace with values of 10 KiB, and uses it after the loss of a node.
func (b *namespacesBench) large(ctx context.Context) error {
	const valueSize = 10 * kib
	keys := b.gib << 30 / valueSize
	c, err := b.open(ctx, "large")
	if err != nil {
		return err
	}
	defer c.Close()
	printHeader(fmt.Sprintf("Step, with %d keys of 10 KiB", keys), "Seconds")
	for _, step := range []struct {
		name string
		run  func() error
	}{
		{"Fill", func() error { return fillNamespace(ctx, c, keys, valueSize) }},
		{"Kill a node, and get a key", func() error {
			err := b.cluster.cluster.Kill(ctx, b.cluster.nodes[0].Name)
			return cmp.Or(err, until(ctx, func(ctx context.Context) error { return etcdStore{c}.get(ctx, key(0)) }))
		}},
		{"List all keys and values in pages of 500", func() error { return listInPages(ctx, c, keys) }},
		{"Delete a tenth, compact and purge", func() error {
			deleted, err := c.Delete(ctx, key(0), clientv3.WithRange(key(keys/10)))
			if err == nil {
				_, err = c.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical())
			}
			return err
		}},
	} {
		began := time.Now()
		if err := step.run(); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		printCells(step.name, fmt.Sprintf("%.1f", time.Since(began).Seconds()))
	}
	list, err := b.kvctl(ctx, "namespace", "list")
	fmt.Printf("\n%s\n", list)
	return err
}
