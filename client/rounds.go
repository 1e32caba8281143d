package client

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ringfort/ringfort/internal/txnsize"
)

// rounds sends the requests of GetMany and Update, which take several round trips within one
// traced call. In its items, version 0 means that the key does not exist.
type rounds struct {
	client            *Client
	verb              verb
	trace             *trace
	session           *Session
	replicas          replicas
	anyType, keysOnly bool
	explanation       *Explanation // of the commits; it may be nil
	// seen has the highest shard versions of its reads. Its slices never change.
	seen []versionRange
	// expirations are those of the current run, or nil outside of transactions.
	expirations *firstExpirations
	// outlivedKeys is set once a commit has probably failed because a scanned key had expired.
	outlivedKeys bool
}

// rereads is how often keys are read again before their writers have to wait.
const rereads = 2

// snapshot returns distinct keys as they were at one moment.
func (r *rounds) snapshot(ctx context.Context, keys []string) ([]Item, error) {
	items, calls, err := r.get(ctx, unread(keys))
	if err != nil || showOneMoment(calls) {
		return items, err
	}
	return r.settle(ctx, items)
}

// settle takes distinct keys as they were read one by one, and returns them as they were at one moment, in any order.
func (r *rounds) settle(ctx context.Context, items []Item) ([]Item, error) {
	for range rereads {
		again, calls, err := r.get(ctx, items)
		if err != nil || showOneMoment(calls) {
			return again, err
		}
		items = again
	}
	if valueBytes(items) <= maxTxnRead && r.mayLock(items) {
		locked, err := r.readLocked(ctx, items)
		if !errors.Is(err, ErrTooLarge) && !errors.Is(err, ErrNoSpace) {
			return locked, err
		}
	}
	settled, err := r.readSnapshot(ctx, items)
	for errors.Is(err, ErrOverloaded) { // nodes with low disks keep no snapshots
		again, calls, getErr := r.get(ctx, items)
		if getErr != nil || showOneMoment(calls) {
			return again, getErr
		}
		items = again
	}
	return settled, err
}

// mayLock reports whether the cluster is known to accept a transaction on these keys.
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

// checkLimits applies the limits of a transaction to reads without one. Otherwise a call would succeed on
// idle keys, and be refused only under load.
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
	items, _, err := r.get(ctx, known)
	return items, err
}

// get is read, and also returns the calls, whose answers tell whether they show one moment.
func (r *rounds) get(ctx context.Context, known []Item) ([]Item, []call, error) {
	if len(known) == 0 {
		return nil, nil, nil
	}
	asked := params{session: r.session, replicas: r.replicas, keysOnly: r.keysOnly, used: r.typeOption()}
	calls := make([]call, len(known))
	for i := range calls {
		calls[i].params = &asked
		calls[i].fill(r.client, verbGet, known[i].Key, nil)
		calls[i].knownVersion, calls[i].floor = known[i].Version, known[i].Served.ShardVersion
	}
	r.client.askTogether(calls)
	if err := r.run(ctx, calls); err != nil {
		return nil, nil, err
	}
	items := make([]Item, len(known))
	for i := range calls {
		items[i], _ = calls[i].item(known[i].Key)
		if items[i].NotModified {
			items[i].Value, items[i].NotModified = known[i].Value, false
		}
		r.saw(calls[i].arc(calls[i].answer), items[i].Served.ShardVersion)
	}
	return items, calls, nil
}

func (r *rounds) typeOption() optionSet {
	if r.anyType {
		return optAnyType
	}
	return 0
}

// readLocked reads the keys in a transaction.
func (r *rounds) readLocked(ctx context.Context, known []Item) ([]Item, error) {
	t := r.client.Txn()
	for i := range known {
		t.Then(Op{verb: verbGet, key: known[i].Key, params: params{used: r.typeOption()}})
	}
	one, err := r.commit(ctx, t, identityNone)
	if err != nil {
		return nil, err
	}
	res := t.result(one)
	if res.ResultsLost {
		return nil, &Error{Op: r.verb.String(), Kind: ErrInternal, Err: errMissingResult}
	}
	items := make([]Item, len(known))
	for i, got := range res.Results {
		items[i] = Item{Key: got.Key, Served: one.served()}
		if one.multiSlot {
			items[i].Served.ShardVersion = versionOfSlot(one.answer, slotOf(got.Key))
		}
		if got.Found {
			items[i].Value, items[i].Version = got.Value, got.Version
			items[i].Expires, items[i].Ephemeral = got.Expires, got.Ephemeral
			items[i].describe(one.answer.GetLeaves()[i].GetCollection())
		}
	}
	return items, nil
}

// readSnapshot reads keys that exceed a transaction. One range around them is cheaper to check and to hold than
// each of them, if the user may read it.
func (r *rounds) readSnapshot(ctx context.Context, known []Item) ([]Item, error) {
	var all []Keys
	var strings []string
	for i := range known {
		all = append(all, Key(known[i].Key))
		if known[i].Collection == nil {
			strings = append(strings, known[i].Key)
		}
	}
	selections := all
	if len(all) > txnsize.SmallParts {
		selections = []Keys{spanOf(all, false)}
	}
	snap, err := r.client.Snapshot(ctx, selections...)
	if errors.Is(err, ErrDenied) {
		snap, err = r.client.Snapshot(ctx, all...)
	}
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	items, err := keptReader{client: r.client, verb: r.verb, at: snap.at}.read(ctx, strings)
	for i := 0; i < len(known) && err == nil; i++ {
		if known[i].Collection != nil { // only a scan describes a collection
			item := Item{Key: known[i].Key}
			for item, err = range snap.Scan(ctx, all[i], AnyType()) {
			}
			items = append(items, item)
		}
	}
	if err == nil && r.session != nil {
		err = r.session.Merge(snap.at)
	}
	return items, err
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
