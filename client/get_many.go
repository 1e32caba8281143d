package client

import (
	"context"
	"errors"
	"slices"
)

// GetMany reads several keys as they all were at one moment during the call, so it sees every transaction
// completely or not at all. It returns one result per key, in order. The error is nil if every read returned
// an item or [ErrNotFound]. Otherwise it is the error of one of the failed reads, and the other results still
// show one moment.
//
// Keys of one shard take one round trip, and so do keys that have not been written since the client last heard
// from their shards. Others are read again. If they keep changing, their writers wait briefly. With [Piecewise]
// or a weaker consistency level, each key is read once and independently.
func (c *Client) GetMany(ctx context.Context, keys []string, opts ...ReadOption) (results []GetResult, err error) {
	var asked params
	for _, opt := range opts {
		opt.read(&asked)
	}
	asked.rejectExplain()
	if results := c.getManyFromMemory(ctx, keys, &asked); results != nil {
		return results, nil
	}
	calls := make([]call, len(keys))
	for i, key := range keys {
		calls[i].params = &asked
		calls[i].fill(c, verbGet, key, nil)
		calls[i].spreadable = true
	}
	ctx, t := c.trace(ctx, verbGet, len(keys))
	defer t.end(calls, &err)
	d := newDriver(c, calls)
	oneMoment := len(keys) > 1 && !asked.isPiecewise() && asked.problem == ""
	if oneMoment {
		d.prepareMoment(ctx, calls)
	}
	if c.useCache(ctx, &asked) {
		results = c.getManyCached(ctx, d, calls, keys)
	} else {
		d.run(ctx)
		results = make([]GetResult, len(keys))
		for i := range calls {
			results[i].Err = calls[i].err
			if calls[i].err == nil {
				results[i].Item, results[i].Err = calls[i].item(keys[i])
			}
		}
	}
	if oneMoment && !(showOneMoment(calls) && c.areHitsCurrent(calls, results)) {
		ctx, cancel := context.WithTimeout(ctx, d.deadline-c.now())
		defer cancel()
		r := rounds{client: c, verb: verbGet, trace: &t, session: asked.session, replicas: asked.replicas, anyType: true, keysOnly: asked.keysOnly}
		r.settleResults(ctx, calls, results)
	}
	return results, worst(calls)
}

// GetAtomic is [Client.GetMany], except that it bypasses the cache, returns no results if any read fails, and
// refuses the options that give up the common moment.
func (c *Client) GetAtomic(ctx context.Context, keys []string, opts ...ReadOption) ([]GetResult, error) {
	strict := paramOption(func(p *params) {
		if p.isPiecewise() {
			p.reject("an atomic read is always linearizable: use GetMany for Piecewise and other consistency levels")
		}
	})
	results, err := c.GetMany(ctx, keys, append(slices.Clip(opts), WithoutCache(), strict)...)
	if err != nil {
		return nil, err
	}
	return results, nil
}

// prepareMoment comes before the first round of a GetMany. The first node's hello brings shard versions, which
// can save a new client the second round.
func (d *driver) prepareMoment(ctx context.Context, calls []call) {
	d.limit(ctx)
	if d.client.topology.epoch() == 0 && slices.ContainsFunc(d.calls, func(c *call) bool { return !c.finished }) {
		connecting, cancel := context.WithTimeout(ctx, (d.deadline-d.began)/2)
		_ = d.client.awaitHello(connecting) // the gets report an unreachable cluster
		cancel()
	}
	d.client.askTogether(calls)
	// A shard that does not answer must leave the keys of the others time for a second round.
	d.cutoff = d.deadline - (d.deadline-d.began)/8
	d.needsTimeLeft = func() bool { return !showOneMoment(calls) }
}

// areHitsCurrent reports whether the results from the cache have held during all other reads.
func (c *Client) areHitsCurrent(calls []call, results []GetResult) bool {
	for i := range calls {
		hit, item := calls[i].answer == nil && calls[i].err == nil, &results[i].Item
		if hit && !c.cache.IsLeasedAt(item.Key, item.Served.ShardVersion) {
			return false
		}
	}
	return true
}

// settleResults replaces the results of the gets that have not failed with those of one moment, or fails them.
func (r *rounds) settleResults(ctx context.Context, calls []call, results []GetResult) {
	var items []Item
	taken := make(map[string]bool, len(calls))
	for i := range calls {
		if item := results[i].Item; calls[i].err == nil && !taken[item.Key] {
			items, taken[item.Key] = append(items, item), true
		}
	}
	items, err := r.settle(ctx, items)
	settled := byKey(items)
	for i := range calls {
		c, key := &calls[i], results[i].Item.Key
		switch item := settled[key]; {
		case c.err != nil:
			continue
		case err != nil:
			c.err = errorOfKey(err, key)
		case item.Collection != nil && c.needsValues():
			c.err = &Error{Op: r.verb.String(), Key: key, Kind: ErrWrongType, Err: errors.New("the key holds a " + item.Collection.Type)}
		default:
			item.NotModified = item.Version != 0 && item.Version == c.ifNotVersion
			if item.NotModified || c.keysOnly {
				item.Value = nil
			}
			results[i] = r.result(item)
			continue
		}
		results[i] = GetResult{Err: c.err}
	}
}

// errorOfKey makes the error of a whole round that of one of its keys.
func errorOfKey(err error, key string) error {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	own := *e
	own.Op, own.Key = verbGet.String(), key
	return &own
}
