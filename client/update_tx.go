package client

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// Tx is one run of the function of [Client.Update] or [Client.View], or the reads and writes of a
// [Transaction]. It remembers what it reads and buffers what it writes. After a read has failed with an
// error other than [ErrNotFound], or a write was invalid, it cannot commit, even if the error is ignored.
//
// Its reads return only values that existed together. A read that would break this returns [ErrConflict], as do
// all later ones.
//
// A Tx is not safe for concurrent use. Its reads and writes panic after the function has returned.
type Tx struct {
	ctx    context.Context
	rounds *rounds
	terms  *txTerms

	reads     map[string]Item
	readBytes int
	scans     []*txScan
	// scanParts and scanBytes are what the distinct ones add to the size of the transaction.
	scanParts, scanBytes int
	measured             map[Keys]bool

	ahead *readAhead // fetched before the run, and not read until the function asks; it may be nil
	steps []readStep // from which the next run learns what to fetch
	// aheadGain is the time that the results of ahead have saved, less the time that fetching them took.
	aheadGain time.Duration
	moment    *moment // the snapshots that the run reads, or nil
	reconciler

	writes  []Op           // the last one of each key
	written map[string]int // index into writes

	err   error // the first that prevents a commit
	ended bool
}

func newTx(ctx context.Context, call *txCall) *Tx {
	tx := &Tx{ctx: ctx, rounds: &call.rounds, terms: &call.txTerms, reads: make(map[string]Item), written: make(map[string]int)}
	tx.known = call.client.topology.knownVersions()
	return tx
}

// run calls the function. One that ignores the error of a read may panic over the missing result, which does
// no harm if the run is repeated anyway.
func (tx *Tx) run(fn func(tx *Tx) error) error {
	defer func() {
		tx.ended = true
		if tx.changed != "" {
			_ = recover()
		}
	}()
	return fn(tx)
}

// Get reads a key, or returns [ErrNotFound]. The first read of a key is linearizable and bypasses
// the cache; later reads in the same run return the same item. After [Tx.Put] or [Tx.Delete], Get
// returns what was written, without a version or an expiration time. A repeated run may
// get the key as it was when the run began.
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
	var step readStep
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		_, read := tx.reads[key]
		if _, written := tx.written[key]; read || written && tx.adds(key) == nil {
			continue
		}
		step.keys = append(step.keys, key)
		if ahead, ok := tx.ahead.item(key); ok {
			items, step.took = append(items, ahead.Item), ahead.took
		} else {
			missing = append(missing, key)
		}
	}
	if len(missing) > 0 { // the other keys may not fit the moment of this read
		items, missing = nil, step.keys
	}
	if len(missing) == 0 {
		tx.aheadGain += step.took
	}
	count := len(tx.reads) + len(step.keys)
	if err := tx.rounds.checkLimits(count, 0); err != nil {
		return err
	}
	if len(missing) > 0 {
		began := tx.rounds.client.now()
		fetched, err := tx.read(missing)
		if err != nil {
			return err
		}
		step.took = tx.rounds.client.now() - began
		items = fetched
	}
	if len(step.keys) > 0 {
		tx.steps = append(tx.steps, step)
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
		tx.noteExpiration(it)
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
		op.reject("a put in a transaction accepts only WithTTL and KeepTTL")
	}
	tx.write(op)
}

// Delete removes a key, if it exists, when the transaction commits.
func (tx *Tx) Delete(key string) { tx.write(OpDelete(key)) }

// Err returns the error that keeps the transaction from committing, or nil. Put, Delete and Add return no error,
// so call it after them if you need to know at once. After Commit or Rollback, it returns [ErrTxDone].
func (tx *Tx) Err() error { return tx.err }

func (tx *Tx) write(op Op) {
	tx.checkRunning()
	if tx.ended {
		tx.reportLateWrite(op.key)
	}
	if tx.err != nil {
		return
	}
	if err := tx.rounds.client.limits.check(tx.rounds.verb, op.verb, op.key, op.value); err != nil {
		tx.err = err
		return
	}
	if tx.rounds.verb == verbView {
		tx.err = viewCannotWrite(op.key)
		return
	}
	if op.problem != "" {
		tx.err = invalid(tx.rounds.verb.String(), op.key, "%s", op.problem)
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

func viewCannotWrite(key string) error {
	return invalid(verbView.String(), key, "a view cannot write; use Update")
}

func (tx *Tx) checkRunning() {
	if tx.ended && tx.rounds.verb != verbBegin { // whose reads return ErrTxDone
		panic("client: a Tx was used after the function of Update had returned")
	}
}

// reportLateWrite uses the default logger if the client's would drop the message, since the caller may never
// look at Err.
func (tx *Tx) reportLateWrite(key string) {
	log := tx.rounds.client.log
	if !log.Enabled(tx.ctx, slog.LevelError) {
		log = slog.Default()
	}
	log.ErrorContext(tx.ctx, "ignoring a write to a transaction that has already ended", slog.String("key", key))
}
