package client

import (
	"bytes"
	"context"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// Tx is one run of the function of [Client.Update] or [Client.View]. It remembers what the function reads and
// buffers what it writes. After a read has failed with an error other than [ErrNotFound], or a
// write was invalid, the run cannot commit, even if the function ignores the error.
//
// A Tx is not safe for concurrent use. Its methods panic after the function has returned.
type Tx struct {
	ctx    context.Context
	rounds *rounds

	reads     map[string]Item
	readBytes int
	snapshot  map[string]Item // fetched before the run, and not read until the function asks
	// latest has keys that were fetched at one moment, after all other reads. The reads are
	// consistent if the others have not changed since.
	latest map[string]Item
	scans  []*txScan
	// scanParts and scanBytes are what the distinct ones add to the size of the transaction.
	scanParts, scanBytes int
	measured             map[Keys]bool
	// moment has served all reads so far, or is nil.
	moment *moment
	// checksFirstScan says that the first scan, if there was one, has shown one moment by itself.
	checksFirstScan bool

	writes  []Op           // the last one of each key
	written map[string]int // index into writes

	err   error // the first that prevents a commit
	ended bool
}

func newTx(ctx context.Context, r *rounds, snapshot []Item) *Tx {
	tx := &Tx{ctx: ctx, rounds: r, reads: make(map[string]Item), written: make(map[string]int), snapshot: byKey(snapshot)}
	tx.latest = tx.snapshot
	return tx
}

func byKey(items []Item) map[string]Item {
	m := make(map[string]Item, len(items))
	for _, it := range items {
		m[it.Key] = it
	}
	return m
}

func (tx *Tx) run(fn func(tx *Tx) error) error {
	defer func() { tx.ended = true }()
	return fn(tx)
}

// Get reads a key, or returns [ErrNotFound]. The first read of a key is linearizable and bypasses
// the cache; later reads in the same run return the same item. After [Tx.Put] or [Tx.Delete], Get
// returns what was written, without a version or an expiration time. A repeated run of [Client.View]
// reads from its snapshots instead.
func (tx *Tx) Get(key string) (Item, error) {
	results, err := tx.GetMany(key)
	if err != nil {
		return Item{}, err
	}
	return results[0].Item, results[0].Err
}

// GetMany is like [Tx.Get] for several keys, which it reads in one round trip. It returns one
// result per key, in order, whose Err is nil or [ErrNotFound]. If it fails, there are no results.
func (tx *Tx) GetMany(keys ...string) ([]GetResult, error) {
	tx.checkRunning()
	if tx.err == nil {
		tx.err = tx.fetch(keys)
	}
	if tx.err != nil {
		return nil, tx.err
	}
	results := make([]GetResult, len(keys))
	for i, key := range keys {
		switch at, written := tx.written[key]; {
		case !written:
			results[i] = tx.rounds.result(tx.reads[key])
		case tx.writes[at].verb == verbDelete:
			results[i] = tx.rounds.result(Item{Key: key})
		default:
			results[i].Item = Item{Key: key, Value: bytes.Clone(tx.writes[at].value)}
		}
	}
	return results, nil
}

// fetch adds to the reads those keys that the run has neither read nor written.
func (tx *Tx) fetch(keys []string) error {
	var items []Item
	var missing []string
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		_, read := tx.reads[key]
		if _, written := tx.written[key]; read || written && tx.adds(key) == nil {
			continue
		}
		if it, ok := tx.snapshot[key]; ok {
			items = append(items, it)
		} else {
			missing = append(missing, key)
		}
	}
	count := len(tx.reads) + len(items) + len(missing)
	if err := tx.rounds.checkLimits(count, 0); err != nil {
		return err
	}
	if len(missing) > 0 {
		fetched, err := tx.read(missing)
		if err != nil {
			return err
		}
		items, tx.latest = append(items, fetched...), nil
		if len(fetched) == 1 && tx.moment == nil {
			tx.latest = byKey(fetched)
		}
	}
	tx.readBytes += valueBytes(items)
	if err := tx.rounds.checkLimits(count, tx.readBytes); err != nil {
		return err
	}
	if err := tx.checkSize(count); err != nil {
		return err
	}
	for _, it := range items {
		tx.reads[it.Key] = it
	}
	for _, key := range keys {
		if op := tx.adds(key); op != nil {
			if err := tx.resolveAdd(op); err != nil {
				return err
			}
		}
	}
	return nil
}

// Put writes a key when the transaction commits. It copies the value, and accepts [WithTTL] and
// [KeepTTL]. If the write is invalid, Update returns the error.
//
// Like [Client.Put], it makes the key permanent unless it has one of these options. Pass KeepTTL to
// change the value of a key that should keep its TTL or stay ephemeral.
func (tx *Tx) Put(key string, value []byte, opts ...WriteOption) {
	op := Op{verb: verbPut, key: key, value: bytes.Clone(value)}
	for _, opt := range opts {
		opt.write(&op.params)
	}
	if op.used&^optExpiry != 0 {
		op.reject("a put in an update accepts only WithTTL and KeepTTL")
	}
	tx.write(op)
}

// Delete removes a key, if it exists, when the transaction commits.
func (tx *Tx) Delete(key string) { tx.write(OpDelete(key)) }

func (tx *Tx) write(op Op) {
	tx.checkRunning()
	if tx.err != nil {
		return
	}
	if err := tx.rounds.client.limits.check(verbUpdate, op.verb, op.key, op.value); err != nil {
		tx.err = err
		return
	}
	if tx.rounds.verb == verbView {
		tx.err = invalid(verbView.String(), op.key, "a view cannot write; use Update")
		return
	}
	if op.problem != "" {
		tx.err = invalid(verbUpdate.String(), op.key, "%s", op.problem)
		return
	}
	at, again := tx.written[op.key]
	if !again {
		tx.written[op.key] = len(tx.writes)
		tx.writes = append(tx.writes, op)
		return
	}
	if op.expiry == kvv1.Expiry_EXPIRY_KEEP { // it keeps what the replaced write would have left
		op.expiry, op.ttl = expiryAfter(&tx.writes[at])
	}
	tx.writes[at] = op
}

func (tx *Tx) checkRunning() {
	if tx.ended {
		panic("client: a Tx was used after the function of Update had returned")
	}
}
