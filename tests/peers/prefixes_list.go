package main

import (
	"context"
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ringfort/ringfort/client"
)

const (
	listedKeys = 10
	pageKeys   = 100
)

// lister is a store that reads a prefix in key order, with the values and linearizably. A limit of
// 0 means all keys.
type lister interface {
	list(ctx context.Context, prefix string, limit int) (keys []string, err error)
}

// listTable measures twice, because the load leaves Pebble's block cache empty, and a few rounds are
// too short to fill it. etcd reads through the kernel's page cache, which the load has filled.
func (b *prefixBench) listTable(ctx context.Context) error {
	if err := b.listRates(ctx, "cold", "right after the load"); err != nil {
		return err
	}
	for _, c := range b.fleet {
		if c.err != nil {
			continue // The tables report it.
		}
		if err := listEverything(ctx, c); err != nil {
			return fmt.Errorf("%s: list all keys: %w", c.name, err)
		}
	}
	return b.listRates(ctx, "warm", "after every key has been listed once")
}

func (b *prefixBench) listRates(ctx context.Context, cache, when string) error {
	fmt.Printf("\nListing a random prefix with %d of the %d keys, %s:\n\n", listedKeys, b.Keys, when)
	b.printRatesHeader("callers/clients", "listings")
	for _, s := range []shape{{1, 1}, {16, 16}} {
		if err := b.compareRates(ctx, s.String()+" "+cache, job{shape: s, operation: listRandomPrefix}); err != nil {
			return err
		}
	}
	return nil
}

// listEverything divides the keys among enough clients to reach every server.
func listEverything(ctx context.Context, c *contender) error {
	const clients = 16
	return each(ctx, clients, func(ctx context.Context, n int) error {
		s, err := c.system.connect(ctx)
		if err != nil {
			return err
		}
		defer s.close()
		for first := n * pageKeys; first < c.keys && err == nil; first += clients * pageKeys {
			k := key(first)
			err = expectListing(ctx, s, k[:len(k)-2], 0, first, pageKeys)
		}
		return err
	})
}

func listRandomPrefix(ctx context.Context, c caller) error {
	_, i := c.ops.Next()
	k := key(i)
	return expectListing(ctx, c.store, k[:len(k)-1], 0, i-i%listedKeys, listedKeys)
}

// pageTable reads the same keys in both ways, so that only the number of matching keys differs.
func (b *prefixBench) pageTable(ctx context.Context) error {
	fmt.Printf("\nMedian latency of one caller for %d keys:\n\n", pageKeys)
	printHeader("system", "a prefix that has no more", fmt.Sprintf("the first page of %d", b.Keys), "ratio")
	page := func(prefix string) job {
		return job{shape: shape{1, 1}, operation: func(ctx context.Context, c caller) error {
			return expectListing(ctx, c.store, prefix, pageKeys, 0, pageKeys)
		}}
	}
	return b.comparePairs(ctx, ownKeys("page"), page("bench/000000"), page("bench/"), func(few, all row) {
		all.printAs([]string{all.System}, millis(few, p50), millis(all, p50), spread(perRound(all, few, p50, quotient)))
	})
}

// expectListing fails unless the listing returns n keys, from key number first on.
func expectListing(ctx context.Context, s store, prefix string, limit, first, n int) error {
	keys, err := s.(lister).list(ctx, prefix, limit)
	if err == nil && (len(keys) != n || keys[0] != key(first) || keys[n-1] != key(first+n-1) || !slices.IsSorted(keys)) {
		return fmt.Errorf("listing %s returned %q instead of %d keys from %s", prefix, keys, n, key(first))
	}
	return err
}

func (s ringfortStore) list(ctx context.Context, prefix string, limit int) (keys []string, _ error) {
	var opts []client.ScanOption
	if limit > 0 {
		opts = append(opts, client.Limit(limit))
	}
	for item, err := range s.c.Scan(ctx, client.Prefix(prefix), opts...) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, item.Key)
	}
	return keys, nil
}

func (s etcdStore) list(ctx context.Context, prefix string, limit int) (keys []string, _ error) {
	r, err := s.c.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithLimit(int64(limit)))
	if err != nil {
		return nil, err
	}
	for _, kv := range r.Kvs {
		keys = append(keys, string(kv.Key))
	}
	return keys, nil
}
