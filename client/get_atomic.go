package client

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ringfort/ringfort/internal/txnsize"
)

// GetAtomic reads several keys, in any slots, as they all were at one moment during the call.
// It sees every transaction either completely or not at all. It returns one result per key,
// in order, whose Err is nil or [ErrNotFound]. If the call fails, there are no results.
//
// GetAtomic reads the keys twice and takes no locks if they did not change in between. If they
// keep changing, it reads them in a transaction. The limits of [Txn.Commit] always apply.
//
// The read is linearizable and bypasses the cache. It accepts [WithSession], [FromFollower]
// and [Nearest].
func (c *Client) GetAtomic(ctx context.Context, keys []string, opts ...ReadOption) (results []GetResult, err error) {
	ctx, t := c.trace(ctx, verbGetAtomic, len(keys))
	defer t.end(nil, &err)
	var asked params
	for _, opt := range opts {
		opt.read(&asked)
	}
	if problem := asked.check(verbGetAtomic); problem != "" {
		return nil, invalid(verbGetAtomic.String(), "", "%s", problem)
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	r := rounds{client: c, verb: verbGetAtomic, trace: &t, session: asked.session, replicas: asked.replicas}
	distinct := slices.Compact(slices.Sorted(slices.Values(keys)))
	items, err := r.snapshot(ctx, distinct)
	if err != nil {
		return nil, err
	}
	results = make([]GetResult, len(keys))
	for i, key := range keys {
		at, _ := slices.BinarySearch(distinct, key)
		results[i] = r.result(items[at])
	}
	return results, nil
}

// rounds sends the requests of GetAtomic and Update, which take several round trips within one
// traced call. In its items, version 0 means that the key does not exist.
type rounds struct {
	client      *Client
	verb        verb
	trace       *trace
	session     *Session
	replicas    replicas
	explanation *Explanation // of the commits; it may be nil
	// seen has the highest shard versions of its reads. Its slices never change.
	seen []versionRange
}

// rereads is how often a snapshot is checked without locks.
const rereads = 2

// snapshot returns distinct keys as they were at one moment.
func (r *rounds) snapshot(ctx context.Context, keys []string) ([]Item, error) {
	if err := r.checkLimits(len(keys), 0); err != nil {
		return nil, err
	}
	items, err := r.read(ctx, unread(keys))
	if err == nil {
		err = r.checkLimits(len(items), valueBytes(items))
	}
	if err != nil || len(items) <= 1 {
		return items, err
	}
	return r.settle(ctx, keys, items)
}

// settle takes the keys as they were read one by one, and returns them as they were at one moment.
func (r *rounds) settle(ctx context.Context, keys []string, items []Item) ([]Item, error) {
	for i := 0; i < rereads && r.mayLock(items); i++ {
		again, err := r.read(ctx, items)
		if err != nil {
			return nil, err
		}
		if slices.EqualFunc(items, again, unchanged) {
			return items, r.checkLimits(len(items), valueBytes(items))
		}
		items = again
	}
	return r.readLocked(ctx, keys)
}

// unchanged reports whether a key had the same state all the time between two linearizable
// reads. If that holds for all keys of two successive rounds, the states existed together between
// the rounds.
//
// A key that is absent twice may have been created and deleted in between, which only the shard
// version rules out. That may be compared whichever replica or shard reported it, because the
// versions of a slot keep rising through splits and merges.
func unchanged(before, after Item) bool {
	return before.Version == after.Version && (before.Version != 0 || before.Served.ShardVersion == after.Served.ShardVersion)
}

// mayLock reports whether the cluster is known to accept a transaction on these keys. If not, the
// caller goes straight to the transaction and gets the cluster's answer. Otherwise a call would
// succeed on idle keys and be refused only under load.
func (r *rounds) mayLock(items []Item) bool {
	t := &r.client.topology
	if len(items) > txnsize.SmallParts && !r.fitsTxn(items) {
		return false
	}
	if len(items) <= maxTxnShards {
		return true
	}
	shards := make(map[*route]bool)
	for i := range items {
		shards[t.lookup(slotOf(items[i].Key))] = true
	}
	return len(shards) <= maxTxnShards
}

// fitsTxn reports whether a transaction that reads or compares these keys is certainly small enough.
func (r *rounds) fitsTxn(items []Item) bool {
	const wireOverhead = 24 // of a get or a comparison of versions, at most
	data, longest := 0, 0
	for i := range items {
		data, longest = data+len(items[i].Key), max(longest, len(items[i].Key))
	}
	frame := operationOverhead + longest + data + len(items)*wireOverhead
	return txnsize.Of(len(items), data) <= txnsize.MaxBytes && frame <= int(r.client.limits.frame.Load())
}

// isUnlimited reports whether the reads need not fit into a transaction, because snapshots can take its place.
func (r *rounds) isUnlimited() bool { return r.verb == verbView }

// checkLimits applies the limits of a transaction to reads without one, for the same reason.
func (r *rounds) checkLimits(keys, size int) error {
	switch {
	case r.isUnlimited():
	case keys > txnsize.MaxParts:
		return tooLarge(r.verb, "", "the call reads %d keys, the limit is %d", keys, txnsize.MaxParts)
	case size > maxTxnRead:
		return tooLarge(r.verb, "", "the values that the call reads have %d bytes, the limit is %d", size, maxTxnRead)
	}
	return nil
}

// read reads each key by itself, linearizably and without the cache. A value is transferred only
// if it differs from the known one.
func (r *rounds) read(ctx context.Context, known []Item) ([]Item, error) {
	if len(known) == 0 {
		return nil, nil
	}
	asked := params{session: r.session, replicas: r.replicas}
	calls := make([]call, len(known))
	for i := range calls {
		calls[i].params = &asked
		calls[i].fill(r.client, verbGet, known[i].Key, nil)
		calls[i].knownVersion = known[i].Version
	}
	if err := r.run(ctx, calls); err != nil {
		return nil, err
	}
	items := make([]Item, len(known))
	for i := range calls {
		items[i], _ = calls[i].item(known[i].Key)
		if items[i].NotModified {
			items[i].Value, items[i].NotModified = known[i].Value, false
		}
		r.saw(calls[i].arc(calls[i].answer), items[i].Served.ShardVersion)
	}
	return items, nil
}

// readLocked reads the keys in a transaction.
func (r *rounds) readLocked(ctx context.Context, keys []string) ([]Item, error) {
	t := r.client.Txn()
	for _, key := range keys {
		t.Then(OpGet(key))
	}
	one, err := r.commit(ctx, t, identityNone)
	if err != nil {
		return nil, err
	}
	res := t.result(one)
	if res.ResultsLost {
		return nil, &Error{Op: r.verb.String(), Kind: ErrInternal, Err: errMissingResult}
	}
	items := make([]Item, len(keys))
	for i, got := range res.Results {
		items[i] = Item{Key: got.Key, Served: one.served()}
		if one.multiSlot {
			items[i].Served.ShardVersion = versionOfSlot(one.answer, slotOf(got.Key))
		}
		if got.Found {
			items[i].Value, items[i].Version, items[i].Expires = got.Value, got.Version, got.Expires
			items[i].Ephemeral = got.Ephemeral
		}
	}
	return items, nil
}

// commit runs a transaction without an Else branch on keys in any slots. If it only reads, it has no
// request id: a retry then reads again instead of getting an answer that may have lost its values.
func (r *rounds) commit(ctx context.Context, t *Txn, id identity) (*call, error) {
	calls := []call{{verb: verbTxn, params: &params{used: optCrossSlot, session: r.session, identity: id}}}
	one := &calls[0]
	if r.explanation != nil {
		Explain(r.explanation).write(one.params)
	}
	if !slices.ContainsFunc(t.then, func(op Op) bool { return op.verb.isWrite() }) {
		one.readOnly, one.identity = true, identityNone
	}
	if err := t.alignRanges(ctx, r.verb); err != nil {
		return one, err
	}
	t.fill(one)
	return one, r.run(ctx, calls)
}

// run runs the calls of one round. Its error names the method that the application called.
func (r *rounds) run(ctx context.Context, calls []call) error {
	newDriver(r.client, calls).run(ctx)
	for i := range calls {
		r.trace.info.Attempts = max(r.trace.info.Attempts, calls[i].attempts)
	}
	err := worst(calls)
	if e, ok := errors.AsType[*Error](err); ok {
		e.Op = r.verb.String()
	}
	return err
}

func (r *rounds) result(it Item) GetResult { return resultOf(r.verb, it) }

// resultOf is an item as the application gets it, with a value of its own.
func resultOf(v verb, it Item) GetResult {
	if it.Version == 0 {
		return GetResult{Item: it, Err: &Error{Op: v.String(), Key: it.Key, Kind: ErrNotFound}}
	}
	it.Value = bytes.Clone(it.Value)
	return GetResult{Item: it}
}

// unread returns items about which nothing is known yet.
func unread(keys []string) []Item {
	items := make([]Item, len(keys))
	for i, key := range keys {
		items[i].Key = key
	}
	return items
}

func byKey(items []Item) map[string]Item {
	m := make(map[string]Item, len(items))
	for _, it := range items {
		m[it.Key] = it
	}
	return m
}

func valueBytes(items []Item) (n int) {
	for i := range items {
		n += len(items[i].Value)
	}
	return n
}
