package client

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// Item is a key with its value and metadata.
type Item struct {
	Key string
	// Value is owned by the caller, which may keep and modify it. An empty value can be nil, so use
	// [ErrNotFound] to tell whether a key exists.
	Value []byte
	// Version is the version of the write that produced the value. The versions of a key
	// increase with every write and are less than 2^53.
	Version uint64
	// Expires is the expiration time in shard time, or zero if the key has no TTL.
	Expires time.Time
	// Ephemeral reports that the key exists only as long as the client that registered it.
	Ephemeral bool
	// Collection is nil unless the key holds a collection; see AnyType.
	Collection *Collection
	// NotModified reports that the key still has the version passed to IfNotVersion. Value
	// is then omitted.
	NotModified bool
	// Served describes how the read was served.
	Served Served
}

// Served describes how a read was served.
type Served struct {
	By   ServedBy
	Node string // ID of the node that responded; for a cache hit, the original node
	// ShardVersion is the latest version of the shard that the result reflects.
	ShardVersion uint64
	// Lease says whether the read has a cache lease, or why not; see [WithLeases].
	Lease LeaseResult
}

// ServedBy identifies the path by which a read was served.
type ServedBy uint8

const (
	// ServedUnknown means that the node did not report how it served the read.
	ServedUnknown ServedBy = iota
	// ServedByLeader means that the shard's leader served the read.
	ServedByLeader
	// ServedByForward means that a node forwarded the read to the leader.
	ServedByForward
	// ServedByFollower means that a replica served the read after asking the leader for a
	// read index.
	ServedByFollower
	// ServedByReplica means that a replica served the read from its local state, without
	// contacting the leader.
	ServedByReplica
	// ServedByCache means that the client's cache served the read without contacting a
	// node.
	ServedByCache
	// ServedByLease means that the client's cache served a linearizable read under a lease, without
	// contacting a node.
	ServedByLease
)

// String returns a lower-case name, such as "leader" or "cache".
func (s ServedBy) String() string { return servedNames[min(int(s), len(servedNames)-1)] }

var servedNames = [...]string{"unknown", "leader", "forward", "follower", "replica", "cache", "lease"}

// Get reads a key. By default the read is linearizable: it reflects every write that was
// acknowledged to any client before the call. If the key does not exist, Get returns
// [ErrNotFound] and an Item without a value whose Served field is still valid.
//
// While the shard's leader is busy, a follower may serve the read with the same guarantees.
func (c *Client) Get(ctx context.Context, key string, opts ...ReadOption) (item Item, err error) {
	if c.cache != nil {
		if hit, err := c.getFromMemory(ctx, key, opts, &item); hit {
			return item, err
		}
	}
	return c.get(ctx, key, opts)
}

func (c *Client) get(ctx context.Context, key string, opts []ReadOption) (item Item, err error) {
	ctx, d := c.begin(ctx, verbGet, 1)
	defer d.release(&err)
	one := &d.single[0]
	for _, opt := range opts {
		opt.read(one.params)
	}
	one.fill(c, verbGet, key, one.command)
	one.spreadable = true
	if c.useCache(ctx, one.params) {
		return c.getCached(ctx, d, one, key)
	}
	d.run(ctx)
	if one.err != nil {
		return Item{}, one.err
	}
	return one.item(key)
}

// PutResult is the result of a successful Put.
type PutResult struct {
	Version  uint64 // version of the write
	Repeated bool   // an earlier attempt with the same request ID produced this result
	// Previous is the item that the write replaced, if WithPrevious was used. It is nil if
	// the key did not exist or if PreviousLost is set.
	Previous *Item
	// PreviousLost reports that the result is Repeated and that the previous value was too
	// large for the shard to retain for retries.
	PreviousLost bool
}

// Put writes a key and returns when the write is durable on a majority of the shard's
// replicas. The client retries as needed, and the write is applied at most once. The caller
// may reuse value after Put returns.
func (c *Client) Put(ctx context.Context, key string, value []byte, opts ...WriteOption) (r PutResult, err error) {
	ctx, d := c.begin(ctx, verbPut, 1)
	defer d.release(&err)
	one := d.write(verbPut, key, value, opts)
	d.run(ctx)
	if one.err != nil {
		return PutResult{}, one.err
	}
	return PutResult(one.written()), nil
}

// DeleteResult is the result of a successful Delete, whether or not the key existed. Its
// fields have the same meaning as those of [PutResult].
type DeleteResult struct {
	Version      uint64
	Repeated     bool
	Previous     *Item // as in PutResult
	PreviousLost bool
}

// Delete removes a key, with the same guarantees as [Client.Put]. Deleting a key that does
// not exist succeeds, unless [IfPresent] or [IfVersion] is used.
func (c *Client) Delete(ctx context.Context, key string, opts ...WriteOption) (r DeleteResult, err error) {
	ctx, d := c.begin(ctx, verbDelete, 1)
	defer d.release(&err)
	one := d.write(verbDelete, key, nil, opts)
	d.run(ctx)
	if one.err != nil {
		return DeleteResult{}, one.err
	}
	return one.written(), nil
}

// AddResult is the result of a successful Add.
type AddResult struct {
	Value    int64  // value after the addition
	Version  uint64 // version of the write
	Repeated bool   // an earlier attempt with the same request ID produced this result
}

// Add atomically adds delta, which may be negative, to the integer stored at key and
// returns the sum. Like every write, it is applied at most once however often it is
// retried. The integer is stored as decimal text, so Put can also set it. A key that does
// not exist counts as 0.
//
// Add preserves the key's expiration time. [WithTTL] takes effect only if Add creates the
// key, so a per-minute request counter expires one minute after the first request.
//
// Add returns [ErrNotANumber] if the value is not a decimal 64-bit integer, and
// [ErrOverflow] if the sum does not fit in an int64. In both cases the key is unchanged.
func (c *Client) Add(ctx context.Context, key string, delta int64, opts ...WriteOption) (r AddResult, err error) {
	ctx, d := c.begin(ctx, verbAdd, 1)
	defer d.release(&err)
	one := d.write(verbAdd, key, nil, opts)
	one.delta = delta
	limited := one.used&optExpiry != 0 && !one.finished
	if limited {
		one.addTTL()
	}
	d.run(ctx)
	if one.err != nil {
		return AddResult{}, one.err
	}
	a := one.answer
	r = AddResult{Value: a.GetCounter(), Version: a.GetVersion(), Repeated: a.GetRepeated()}
	switch {
	case !limited:
	case !a.GetOtherwise():
		r.Value = delta
	case len(a.GetLeaves()) == 1:
		r.Value = a.GetLeaves()[0].GetCounter()
	default:
		one.inDoubt = true
		return AddResult{}, callError(one, ErrInternal, errMissingResult)
	}
	return r, nil
}

// ExpireResult is the result of a successful Expire or Persist.
type ExpireResult struct {
	Version  uint64 // new version of the key
	Repeated bool   // an earlier attempt with the same request ID produced this result
}

// Expire sets the TTL of a key, as [WithTTL] does, without changing its value. The key gets
// a new version. Expire returns [ErrNotFound] if the key does not exist. With [IfVersion]
// it takes effect only if the key has that version, which lets the holder of a lease extend
// its own lease but not a successor's.
func (c *Client) Expire(ctx context.Context, key string, ttl time.Duration, opts ...WriteOption) (r ExpireResult, err error) {
	ctx, d := c.begin(ctx, verbExpire, 1)
	defer d.release(&err)
	one := d.write(verbExpire, key, nil, opts)
	if problem := ttlProblem(ttl); problem != "" && !one.finished {
		one.fail(invalid(verbExpire.String(), key, "%s", problem))
	}
	one.expiry, one.ttl = kvv1.Expiry_EXPIRY_AFTER, ttlMicros(ttl)
	return d.changeDeadline(ctx, one, key)
}

// Persist removes the TTL of a key, if it has one, without changing its value. The key gets
// a new version. Persist returns [ErrNotFound] if the key does not exist. Like
// [Client.Expire], it accepts [IfVersion].
func (c *Client) Persist(ctx context.Context, key string, opts ...WriteOption) (r ExpireResult, err error) {
	ctx, d := c.begin(ctx, verbPersist, 1)
	defer d.release(&err)
	return d.changeDeadline(ctx, d.write(verbPersist, key, nil, opts), key)
}

// TTLResult describes when a key expires.
type TTLResult struct {
	// Limited reports whether the key has a TTL.
	Limited bool
	// Expires is the expiration time in shard time, or zero if the key has no TTL.
	Expires time.Time
	// Left is the remaining time according to the client's estimate of shard time, which
	// can be off by the clock skew between the machines. It is 0 if the expiration time has
	// passed but the key has not been removed yet.
	Left    time.Duration
	Version uint64
}

// TTL reads the expiration time of a key without reading its value. It returns
// [ErrNotFound] if the key does not exist.
func (c *Client) TTL(ctx context.Context, key string, opts ...ReadOption) (r TTLResult, err error) {
	ctx, d := c.begin(ctx, verbTTL, 1)
	defer d.release(&err)
	one := &d.single[0]
	for _, opt := range opts {
		opt.read(one.params)
	}
	one.fill(c, verbTTL, key, nil)
	one.spreadable = true
	d.run(ctx)
	if one.err != nil {
		return TTLResult{}, one.err
	}
	if !one.answer.GetFound() {
		return TTLResult{}, one.notFound(key)
	}
	r = TTLResult{Version: one.answer.GetVersion()}
	if at := one.answer.GetExpiresUs(); at != 0 {
		r.Limited, r.Expires = true, shardInstant(at)
		if now := c.shardTime.now(); at > now {
			r.Left = time.Duration(at-now) * time.Microsecond
		}
	}
	return r, nil
}

// KV is a key-value pair for [Client.PutMany].
type KV struct {
	Key   string
	Value []byte
}

// GetResult is the result of [Client.GetMany] for one key: an item or an error.
type GetResult struct {
	Item Item
	Err  error // ErrNotFound if the key does not exist
}

// WriteResult is the result of [Client.PutMany] or [Client.DeleteMany] for one key. If Err
// is nil, the other fields have the same meaning as those of [PutResult].
type WriteResult struct {
	Version      uint64
	Repeated     bool
	Previous     *Item // as in PutResult
	PreviousLost bool
	Err          error
}

// PutMany writes several pairs and returns one result per pair, in order. Each write is
// independent and is applied at most once. The order of two writes to the same key is
// undefined. The options apply to every write. [WithRequestID] is rejected, because a
// request ID identifies a single write.
//
// The error is nil if every write was applied. Otherwise it is the error of one of the
// failed writes, and it matches [ErrInDoubt] if the outcome of any write is unknown.
func (c *Client) PutMany(ctx context.Context, pairs []KV, opts ...WriteOption) ([]WriteResult, error) {
	calls := make([]call, len(pairs))
	asked := askedOfMany(opts)
	for i, kv := range pairs {
		calls[i].params = &asked
		calls[i].fill(c, verbPut, kv.Key, kv.Value)
	}
	return c.writeMany(ctx, verbPut, calls)
}

// DeleteMany removes several keys, with the same guarantees as [Client.PutMany].
func (c *Client) DeleteMany(ctx context.Context, keys []string, opts ...WriteOption) ([]WriteResult, error) {
	return c.writeMany(ctx, verbDelete, c.deletes(keys, opts))
}
