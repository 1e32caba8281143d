package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/workload"
	"github.com/ringfort/ringfort/shardmap"
)

// mostCommitShards is how many shards the wide commit touches, if the cluster has as many.
const mostCommitShards = 8

// pairWriter is a store that can atomically give two keys a value.
type pairWriter interface {
	putBoth(ctx context.Context, x, y string, value []byte) error
}

// replacer is a store that can atomically give keys a value, if they all exist.
type replacer interface {
	replaceAll(ctx context.Context, keys []string, value []byte) (existed bool, err error)
}

func (b *txnBench) commitTable(ctx context.Context) error {
	shards, err := b.subject().system.(*ringfort).shards(ctx)
	if err != nil {
		return err
	}
	fleet, jobs := []*contender{b.subject().as("put")}, []job{{shape: shape{1, 1}}}
	for _, n := range slices.Compact([]int{2, min(len(shards), mostCommitShards)}) {
		commit := job{shape: shape{1, 1}, operation: func(ctx context.Context, c caller) error {
			existed, err := c.store.(replacer).replaceAll(ctx, c.keysApart(shards, n), c.values.Fill(c.value))
			return cmp.Or(err, require(existed, "a key is missing"))
		}}
		fleet = append(fleet, b.subject().as(fmt.Sprintf("commit on %d shards", n)), b.etcd.as(fmt.Sprintf("etcd, %d keys", n)))
		jobs = append(jobs, commit, commit)
	}
	puts := load{"commit", workload.Mix{Write: workload.Put, Distribution: workload.Uniform}}
	rows, err := b.inTurns(ctx, fleet, puts, func(i int) job { return jobs[i] })
	if err != nil {
		return err
	}
	fmt.Print("\nLatency of one caller:\n\n")
	printHeader("operation", "p50", "p99", "servers' CPU/op", "p50 in puts")
	for _, r := range rows {
		r.printAs([]string{r.System}, b.latency(r, p50), b.latency(r, p99), fmt.Sprintf("%.0f µs", r.median(serverCPU)),
			spread(perRound(r, rows[0], p50, quotient)))
	}
	b.rows = append(b.rows, rows...)
	return nil
}

// commitTwoKeys writes two random keys atomically. They may or may not be in the same shard.
func commitTwoKeys(ctx context.Context, c caller) error {
	x, y := c.twoKeys(func(x, y string) bool { return x != y })
	return c.store.(pairWriter).putBoth(ctx, x, y, c.values.Fill(c.value))
}

func (s ringfortStore) putBoth(ctx context.Context, x, y string, value []byte) error {
	_, err := s.c.Txn().Then(client.OpPut(x, value), client.OpPut(y, value)).Commit(ctx, client.CrossSlot())
	return err
}

func (s etcdStore) putBoth(ctx context.Context, x, y string, value []byte) error {
	return s.putMany(ctx, []string{x, y}, [][]byte{value, value})
}

// keysApart draws n keys that are all in different shards.
func (c caller) keysApart(shards []dataShard, n int) (keys []string) {
	for unused := slices.Clone(shards); len(keys) < n; {
		_, number := c.ops.Next()
		slot := shardmap.SlotOf([]byte(key(number)))
		if i := slices.IndexFunc(unused, func(s dataShard) bool { return s.arc.Contains(slot) }); i >= 0 {
			keys, unused = append(keys, key(number)), slices.Delete(unused, i, i+1)
		}
	}
	return keys
}

func (s ringfortStore) replaceAll(ctx context.Context, keys []string, value []byte) (bool, error) {
	txn := s.c.Txn()
	for _, key := range keys {
		txn = txn.If(client.KeyPresent(key)).Then(client.OpPut(key, value))
	}
	r, err := txn.Commit(ctx, client.CrossSlot())
	return r.Succeeded, err
}

func (s etcdStore) replaceAll(ctx context.Context, keys []string, value []byte) (bool, error) {
	present, puts := make([]clientv3.Cmp, len(keys)), make([]clientv3.Op, len(keys))
	for i, key := range keys {
		present[i], puts[i] = clientv3.Compare(clientv3.Version(key), ">", 0), clientv3.OpPut(key, string(value))
	}
	r, err := s.c.Txn(ctx).If(present...).Then(puts...).Commit()
	return err == nil && r.Succeeded, err
}
