package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// These are the limits of the TTL that [Client.Register] accepts.
const (
	MinEphemeralTTL = 2 * time.Second
	MaxEphemeralTTL = 24 * time.Hour
)

// RegisterOption configures [Client.Register].
type RegisterOption func(*Registration)

// Exclusive makes Register fail with [ErrConditionFailed] if the key exists. The registration then ends
// with [ErrKeyLost] before its key can expire, which is when the shard's leader has confirmed no
// keep-alive for five sixths of the TTL. An outage of that length thus ends it too.
func Exclusive() RegisterOption { return func(r *Registration) { r.exclusive = true } }

// WithoutRestore ends a registration with [ErrKeyLost] when its key has expired or was deleted,
// instead of writing the key again.
func WithoutRestore() RegisterOption { return func(r *Registration) { r.restores = false } }

// OnRestore calls f each time the client has written the key again because it had expired or was
// deleted. f runs in one of the client's goroutines, so it must not block or call [Client.Close].
func OnRestore(f func()) RegisterOption { return func(r *Registration) { r.onRestore = f } }

// Registration is an ephemeral key that its client keeps alive. It is safe for concurrent use.
type Registration struct {
	keeper *keeper
	key    string
	slot   shardmap.Slot
	ttl    time.Duration
	done   chan struct{}

	registered instant // just before the last write of Register

	exclusive, restores bool
	onRestore           func()

	// The keeper's mutex guards these.
	value   []byte
	version uint64
	err     error
}

// Register writes an ephemeral key, which exists as long as this client does. The client renews all
// its keys in the background with one message per node, which writes nothing and is invisible to
// watchers. If it stops, for example because its process was killed, the key expires after ttl. An
// outage of the cluster does not count against the TTL. [Registration.Close] and [Client.Close]
// delete the key at once. ctx bounds only this call.
//
// Register replaces an existing key unless [Exclusive] is given. If the key later expires or is
// deleted, the client notices that and writes it again, unless [WithoutRestore] is given. If another
// writer has replaced the key, the client leaves it alone and the registration ends with
// [ErrKeyLost].
//
// ttl must be between [MinEphemeralTTL] and [MaxEphemeralTTL]. Register requires permission to read and
// write the key. A client can hold one registration per key.
func (c *Client) Register(ctx context.Context, key string, value []byte, ttl time.Duration, opts ...RegisterOption) (*Registration, error) {
	r := &Registration{
		keeper: &c.keeper, key: key, slot: shardmap.SlotOf([]byte(key)), ttl: ttl, done: make(chan struct{}), restores: true,
	}
	for _, opt := range opts {
		opt(r)
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	if err := r.check(ctx); err != nil {
		return nil, err
	}
	if err := r.keeper.lock(ctx, r); err != nil {
		return nil, err
	}
	defer r.keeper.unlock(key)
	if err := r.keeper.admit(r); err != nil {
		return nil, err
	}
	r.registered = c.now()
	condition := kvv1.Condition_CONDITION_NONE
	if r.exclusive { // an earlier call whose outcome was unknown may have left the key
		condition = kvv1.Condition_CONDITION_ABSENT_OR_OWNED
	}
	if err := r.write(ctx, value, condition); err != nil {
		return nil, err
	}
	for r.exclusive && r.silence() > ttl/2 { // After a slow write, it would end before the next keep-alive.
		r.registered = c.now()
		if err := r.write(ctx, value, condition); err != nil {
			return nil, err
		}
	}
	if err := r.keeper.add(r); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *Registration) check(ctx context.Context) *Error {
	c := r.keeper.client
	if r.ttl < MinEphemeralTTL || r.ttl > MaxEphemeralTTL {
		return r.failure(ErrInvalid, fmt.Errorf("the TTL must be between %v and %v, not %v", MinEphemeralTTL, MaxEphemeralTTL, r.ttl))
	}
	if err := c.awaitHello(ctx); err != nil {
		return r.failure(err.Kind, err.Err)
	}
	return nil
}

func (r *Registration) failure(kind, cause error) *Error {
	return &Error{Op: "register", Key: r.key, Kind: kind, Err: cause}
}

// Key returns the registered key.
func (r *Registration) Key() string { return r.key }

// Version returns the version of the registration's latest write.
func (r *Registration) Version() uint64 {
	r.keeper.mu.Lock()
	defer r.keeper.mu.Unlock()
	return r.version
}

// Done returns a channel that is closed when the registration has ended.
func (r *Registration) Done() <-chan struct{} { return r.done }

// Err returns nil until the registration has ended. It then returns [ErrKeyLost], or [ErrClosed] if
// the registration or its client was closed. If another cluster has taken over the addresses of all
// nodes, the error also matches [ErrWrongCluster]. An outage ends only a registration that is
// [Exclusive]; see [Registration.RenewalErr].
func (r *Registration) Err() error {
	if r.exclusive { // After a pause of the process, the timer may not have fired yet.
		r.endIfSilent()
	}
	r.keeper.mu.Lock()
	defer r.keeper.mu.Unlock()
	return r.err
}

// Set changes the value of the key. It never overwrites another writer's key, and returns
// [ErrKeyLost] instead. The caller may reuse value after Set returns.
func (r *Registration) Set(ctx context.Context, value []byte) error {
	ctx, cancel := r.keeper.client.withTimeout(ctx)
	defer cancel()
	if err := r.keeper.lock(ctx, r); err != nil {
		return err
	}
	defer r.keeper.unlock(r.key)
	if err := r.Err(); err != nil {
		return err
	}
	// An exceeded quota and a low disk admit only a put that cannot create the key.
	err := r.write(ctx, value, kvv1.Condition_CONDITION_OWNED)
	if e, ok := errors.AsType[*Error](err); ok && e.Kind == ErrConditionFailed && !e.Exists && r.restores {
		err = r.write(ctx, value, r.rewriteCondition())
	}
	if r.endIfLost(err) {
		return r.Err()
	}
	return err
}

// Close ends the registration and deletes the key, unless another writer has replaced it. If the
// deletion fails, the client tries again in the background or lets the key expire. Closing a
// registration that has ended has no effect.
func (r *Registration) Close(ctx context.Context) error {
	if !r.keeper.end(r, r.failure(ErrClosed, nil)) {
		return nil
	}
	ctx, cancel := r.keeper.client.withTimeout(ctx)
	defer cancel()
	if err := r.keeper.lock(ctx, r); err != nil {
		return err
	}
	defer r.keeper.unlock(r.key)
	return r.keeper.deleteUnregistered(ctx, []string{r.key})
}

// write puts the key. The caller has locked it.
func (r *Registration) write(ctx context.Context, value []byte, condition kvv1.Condition) error {
	calls := make([]call, 1)
	r.fillPut(&calls[0], value, condition)
	results, err := r.keeper.client.writeMany(ctx, verbPut, calls)
	if err == nil {
		r.written(bytes.Clone(value), results[0].Version)
	}
	return err
}

func (r *Registration) fillPut(c *call, value []byte, condition kvv1.Condition) {
	c.params = &params{condition: condition, expiry: kvv1.Expiry_EXPIRY_WITH_OWNER, ttl: ttlMicros(r.ttl), owner: r.keeper.owner}
	c.fill(r.keeper.client, verbPut, r.key, value)
}

func (r *Registration) written(value []byte, version uint64) {
	r.keeper.mu.Lock()
	defer r.keeper.mu.Unlock()
	r.value, r.version = value, version
	delete(r.keeper.missing, r)
}

func (r *Registration) currentValue() []byte {
	r.keeper.mu.Lock()
	defer r.keeper.mu.Unlock()
	return r.value
}

// rewriteCondition is that of every write after the first, none of which may take the key from
// another writer (EK6).
func (r *Registration) rewriteCondition() kvv1.Condition {
	if r.restores {
		return kvv1.Condition_CONDITION_ABSENT_OR_OWNED
	}
	return kvv1.Condition_CONDITION_OWNED
}

// endIfLost ends the registration if the error of a write shows that the key is not this client's.
func (r *Registration) endIfLost(err error) bool {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Kind != ErrConditionFailed {
		return false
	}
	cause := errors.New("it has expired or was deleted")
	if e.Exists {
		cause = errors.New("another writer has replaced it")
	}
	r.keeper.end(r, r.failure(ErrKeyLost, cause))
	return true
}
