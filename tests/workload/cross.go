package workload

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/history"
)

// The workloads whose transactions span shards. Each also reads and writes its keys singly, because
// only such operations show whether locks are respected.
const (
	CrossBank     = "cross-bank"
	CrossLists    = "cross-lists"
	CrossCounters = "cross-counters"
)

// crossPrefix begins their keys, which have no hash tags unless they are meant to share a slot.
const crossPrefix = "cross/"

// CrossNames returns the workloads whose transactions span shards.
func CrossNames() []string { return []string{CrossBank, CrossLists, CrossCounters} }

// IsCross reports whether the name is one of CrossNames.
func IsCross(name string) bool { return slices.Contains(CrossNames(), name) }

// SpanningWrites counts the acknowledged transactions that wrote, had keys in several shards, and
// had returned by a time.
func SpanningWrites(ops []history.Op, shardOf func(key string) shardmap.ShardID, until time.Duration) (n int) {
	for i := range ops {
		op := &ops[i]
		elsewhere := func(l history.Leaf) bool { return shardOf(l.Key) != shardOf(op.Leaves[0].Key) }
		if op.Outcome == history.Done && op.Return <= until && op.Writes() && slices.ContainsFunc(op.Leaves, elsewhere) {
			n++
		}
	}
	return n
}

// reader reads several keys. A key that is absent has no Found in its result.
type reader func(ctx context.Context, keys []string) (map[string]client.OpResult, error)

// atomicReader chooses one of the two ways to read any keys at one moment.
func (k *worker) atomicReader() reader {
	if k.rng.IntN(3) == 0 {
		return func(ctx context.Context, keys []string) (map[string]client.OpResult, error) {
			return k.readInTxn(ctx, keys, client.CrossSlot())
		}
	}
	return func(ctx context.Context, keys []string) (map[string]client.OpResult, error) {
		results, err := k.client.GetMany(ctx, keys)
		return byKey(keys, results), err
	}
}

// readSingly is a reader that gets each key linearizably, from anywhere and also under a lease.
func (k *worker) readSingly(ctx context.Context, keys []string) (map[string]client.OpResult, error) {
	results := make([]client.GetResult, len(keys))
	for i, key := range keys {
		c, place := k.anywhere()
		if len(k.Holders) > 0 && k.rng.IntN(2) == 0 {
			c, place = k.Holders[k.id%len(k.Holders)].Client, nil
		}
		r := &results[i]
		if r.Item, r.Err = c.Get(ctx, key, place...); r.Err != nil && !isNotFound(r.Err) {
			return nil, r.Err
		}
	}
	return byKey(keys, results), nil
}

func byKey(keys []string, results []client.GetResult) map[string]client.OpResult {
	held := make(map[string]client.OpResult, len(results))
	for i, r := range results {
		if r.Err == nil {
			held[keys[i]] = client.OpResult{Found: true, Value: r.Item.Value, Version: r.Item.Version}
		}
	}
	return held
}

// readsOf is a transaction that reads keys.
func readsOf(keys ...string) history.Op {
	op := history.Op{Kind: history.Txn, Key: keys[0]}
	for _, key := range keys {
		op.Leaves = append(op.Leaves, history.Leaf{Kind: history.Get, Key: key})
	}
	return op
}

// someOf returns n different keys in random order.
func (k *worker) someOf(keys []string, n int) (some []string) {
	for _, i := range k.rng.Perm(len(keys))[:n] {
		some = append(some, keys[i])
	}
	return some
}

// commitLeaves is the call of a transaction whose leaves add to keys or give them a TTL.
func (k *worker) commitLeaves(ctx context.Context, op *history.Op) error {
	t := k.client.Txn()
	for _, leaf := range op.Leaves {
		if leaf.Kind == history.Expire {
			t.Then(client.OpExpire(leaf.Key, leaf.TTL))
		} else {
			t.Then(client.OpAdd(leaf.Key, leaf.Delta))
		}
	}
	r, err := t.Commit(ctx, client.CrossSlot())
	if err != nil {
		return err
	}
	if r.ResultsLost {
		return errResultsLost
	}
	var applied []history.Leaf
	for i, leaf := range op.Leaves {
		result := r.Results[i]
		if leaf.Kind == history.Expire && !result.Found {
			continue
		}
		leaf.Sum, leaf.Version = result.Number, cmp.Or(result.Version, r.Version) // the latter if all keys share a slot
		if leaf.Version == 0 && !r.VersionsLost {
			return fmt.Errorf("%w: the write of %s has no version", errContract, leaf.Key)
		}
		applied = append(applied, leaf)
	}
	op.Leaves = applied
	return nil
}
