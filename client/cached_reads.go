package client

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/readcache"
	"github.com/ringfort/ringfort/shardmap"
)

// useCache reports whether a call goes through the cache. One whose time is over, or whose
// client is closed, ends like any other.
func (c *Client) useCache(ctx context.Context, p *params) bool {
	return c.cache != nil && p.problem == "" && p.used&(optWithoutCache|optKeysOnly|optIfNotVersion|optExplain|optAnyType) == 0 &&
		ctx.Err() == nil && !c.isClosed()
}

func (c *Client) maxCachedAge(p *params) time.Duration {
	if p.level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE {
		return time.Duration(p.maxAge) * time.Microsecond
	}
	return c.cfg.cacheMaxAge
}

func (c *call) cacheQuery(client *Client) readcache.Query {
	return readcache.Query{
		Level: c.level, MinVersion: c.minVersion, MaxAge: client.maxCachedAge(c.params), Replicas: uint8(c.replicas),
		ExpectsLease: c.leasePrefix != nil && c.leasePrefix.Granting(),
	}
}

// getCached is a Get that has missed the cache at its first look. The call is filled in.
func (c *Client) getCached(ctx context.Context, d *driver, one *call, key string) (Item, error) {
	d.checkSessions(ctx)
	if one.finished {
		return Item{}, one.err
	}
	c.planLease(one, key)
	r, err := d.beginCached(ctx, one, key)
	if err != nil {
		return Item{}, err
	}
	if r.Hit {
		return one.cachedItem(c, key, &r.State)
	}
	var answer *readcache.State
	defer func() { r.End(answer) }()
	one.knownVersion = r.State.Version // 0 when there was no value: then any is new
	d.run(ctx)
	if one.err != nil {
		return Item{}, one.err
	}
	c.noteLease(one)
	item, state, err := one.fetchedItem(key, &r.State)
	answer = &state
	return item, err
}

// leased returns the state of a key if a lease lets the cache answer a linearizable read.
func (c *Client) leased(one *call, key string) *readcache.State {
	if c.leases == nil || one.level != kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE {
		return nil
	}
	state := c.cache.Leased(key)
	if state != nil {
		one.leaseResult = LeaseGranted
	}
	return state
}

// getManyCached is GetMany through the cache. It waits for no other reads.
func (c *Client) getManyCached(ctx context.Context, d *driver, calls []call, keys []string) []GetResult {
	results := make([]GetResult, len(calls))
	reads, answers := make([]readcache.Read, len(calls)), make([]*readcache.State, len(calls))
	d.checkSessions(ctx)
	for i := range calls {
		one := &calls[i]
		if one.finished {
			continue
		}
		if state := c.leased(one, keys[i]); state != nil {
			reads[i] = readcache.Read{Hit: true, State: *state}
		} else {
			c.planLease(one, keys[i])
			reads[i], _ = c.cache.Begin(keys[i], one.cacheQuery(c), false)
		}
		if reads[i].Hit {
			one.finished = true
			continue
		}
		one.knownVersion = reads[i].State.Version
		defer func() { reads[i].End(answers[i]) }()
	}
	d.run(ctx)
	for i := range calls {
		one, r := &calls[i], &results[i]
		switch {
		case one.err != nil:
			r.Err = one.err
		case reads[i].Hit:
			r.Item, r.Err = one.cachedItem(c, keys[i], &reads[i].State)
		default:
			c.noteLease(one)
			var state readcache.State
			r.Item, state, r.Err = one.fetchedItem(keys[i], &reads[i].State)
			answers[i] = &state
		}
	}
	return results
}

// beginCached begins a read at the cache. Of reads that ask the same, and for which the
// cache has nothing, one goes to a node and the others wait for it. One that then still
// finds nothing goes by itself, so nobody waits twice.
func (d *driver) beginCached(ctx context.Context, one *call, key string) (readcache.Read, error) {
	r, wait := d.client.cache.Begin(key, one.cacheQuery(d.client), true)
	if wait == nil {
		return r, nil
	}
	if err := d.waitForRead(ctx, wait); err != nil {
		one.fail(&Error{Op: one.verb.String(), Key: key, Kind: endKind(err)})
		return r, one.err
	}
	if state := d.client.leased(one, key); state != nil {
		return readcache.Read{Hit: true, State: *state}, nil
	}
	r, _ = d.client.cache.Begin(key, one.cacheQuery(d.client), false)
	return r, nil
}

func (d *driver) waitForRead(ctx context.Context, ended <-chan struct{}) error {
	d.limit(ctx)
	ctx, cancel := context.WithTimeout(ctx, d.deadline-d.client.now())
	defer cancel()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-d.client.closing:
		return ErrClosed
	}
}

// cachedItem is the result of a call that the cache serves.
func (c *call) cachedItem(client *Client, key string, s *readcache.State) (item Item, err error) {
	err = client.cachedItem(&item, key, c.params, readcache.Hit{State: s, Leased: c.leaseResult == LeaseGranted})
	return item, err
}

// cachedItem fills in an empty item, which is faster than returning one.
func (c *Client) cachedItem(item *Item, key string, p *params, hit readcache.Hit) error {
	if p.session != nil {
		p.session.saw(c.topology.cluster(), hit.Arc, hit.ShardVersion)
	}
	item.Key = key
	item.Served = Served{By: ServedByCache, Node: hit.Node, ShardVersion: hit.ShardVersion}
	if hit.Leased {
		item.Served.By, item.Served.Lease = ServedByLease, LeaseGranted
	}
	if !hit.Found {
		return &Error{Op: verbGet.String(), Key: key, Kind: ErrNotFound}
	}
	item.Value = bytes.Clone(hit.Value)
	item.Version = hit.Version
	item.Expires = shardInstant(hit.Expires)
	item.Ephemeral = hit.Ephemeral
	return nil
}

// fetchedItem is the result of a read that went to a node, and what the cache is to keep of
// it. known is what the cache had: an answer may say only that this is still so.
func (c *call) fetchedItem(key string, known *readcache.State) (Item, readcache.State, error) {
	a := c.answer
	s := readcache.State{
		Found: a.GetFound(), Version: a.GetVersion(), Expires: a.GetExpiresUs(), Ephemeral: a.GetEphemeral(),
		ShardVersion: a.GetShardVersion(), Fresh: c.freshness(), Fetched: c.try.boot,
		Arc: c.arc(a), Node: c.served().Node, Lease: c.try.lease,
	}
	item, err := c.item(key)
	if a.GetNotModified() {
		s.Value = known.Value
		item.Value, item.NotModified = bytes.Clone(known.Value), false
	} else if s.Found {
		s.Value = bytes.Clone(a.GetValue())
	}
	return item, s, err
}

// freshness is a moment by which every acknowledged write is in the answer: when the
// request was sent, less the answer's age. The node counts the age back from when it got
// the request, which is later, so the moment is never too late (P7). If the node tells no
// age, only the level is known.
func (c *call) freshness() time.Duration {
	age := c.answer.GetAgeUs()
	switch {
	case c.level == kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE:
		return c.try.boot
	case age == 0 && c.level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE:
		age = c.maxAge
	}
	if age == 0 || age > micros(maxDuration) {
		return readcache.NeverFresh
	}
	return c.try.boot - time.Duration(age)*time.Microsecond
}

// arc is the slots of the shard that answered: what it says of them is about all. A node says
// which they are when the call went by another record than its own.
func (c *call) arc(a *kvv1.Answer) shardmap.Arc {
	if told, ok := arcOf(a.GetRecord(), c.slot); ok {
		return told
	}
	if r := c.try.route; r != nil {
		return r.record.Arc
	}
	return shardmap.Arc{From: c.slot, To: c.slot + 1}
}

// arcOf is the arc of a record, if it has the slot.
func arcOf(rec *kvv1.ShardRecord, with shardmap.Slot) (shardmap.Arc, bool) {
	from, to := rec.GetArc().GetFrom(), min(rec.GetArc().GetTo(), shardmap.Slots)
	if uint32(with) < from || uint32(with) >= to {
		return shardmap.Arc{}, false
	}
	return shardmap.Arc{From: shardmap.Slot(from), To: shardmap.Slot(to)}, true
}

// updateCache lets the cache know of the end of a call.
func (c *Client) updateCache(w *call) {
	c.evictRefuted(w)
	switch {
	case !w.isWrite():
	case w.err != nil:
		if w.inDoubt {
			w.eachWrittenKey(c.cache.Drop)
		}
	case w.multiSlot:
		w.eachWrittenKey(func(key string) {
			if version := versionOfSlot(w.answer, slotOf(key)); version != 0 {
				c.cache.Wrote(key, version, nil)
			} else {
				c.cache.Drop(key)
			}
		})
	case w.verb == verbPut && w.expiry == kvv1.Expiry_EXPIRY_NONE, w.verb == verbDelete:
		now := readcache.State{
			Found: w.verb == verbPut, ShardVersion: w.answer.GetVersion(), Fresh: readcache.NeverFresh,
			Fetched: w.try.boot, Arc: w.arc(w.answer), Node: w.served().Node,
		}
		if now.Found {
			now.Value, now.Version = w.value, w.answer.GetVersion()
		}
		if w.attempts == 1 && !w.answer.GetRepeated() {
			now.Fresh = w.try.boot
		}
		c.cache.Wrote(string(w.key), w.answer.GetVersion(), &now)
	default:
		w.eachWrittenKey(func(key string) { c.cache.Wrote(key, w.answer.GetVersion(), nil) })
	}
}

// evictRefuted evicts the keys that were not what a call had expected, since the caller may have that
// expectation from the cache.
func (c *Client) evictRefuted(w *call) {
	e, failed := errors.AsType[*Error](w.err)
	refused := failed && slices.Contains(refusalsByContent, e.Kind)
	if refused {
		w.eachWrittenKey(c.cache.Refute)
	}
	if refused || w.answer.GetOtherwise() {
		for _, compare := range w.txn.GetCompares() {
			c.cache.Refute(string(compare.GetKey()))
		}
	}
}

// refusalsByContent are the errors that depend on what a key holds.
var refusalsByContent = []error{ErrConditionFailed, ErrWrongType, ErrNotANumber, ErrOverflow}

// eachWrittenKey calls f for every key that a write may have changed.
func (c *call) eachWrittenKey(f func(key string)) {
	if c.txn == nil {
		f(string(c.key))
		return
	}
	for _, ops := range [][]*kvv1.Leaf{c.txn.GetThen(), c.txn.GetOtherwise()} {
		for _, op := range ops {
			if op.GetKind() != kvv1.OperationKind_OPERATION_KIND_GET {
				f(string(op.GetKey()))
			}
		}
	}
}
