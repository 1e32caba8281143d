package lock

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
)

// Lock acquires the lock stored at key, waiting until it is free or ctx is done. If the
// first request fails, Lock returns its error. Once Lock is waiting, it keeps waiting
// through outages. After an error, the caller neither holds the lock nor is waiting for it.
// Waiters take turns, as the package documentation describes.
// Lock never overwrites other data at key; see [ErrNotALock].
func Lock(ctx context.Context, c *client.Client, key string, opts ...Option) (*Lease, error) {
	a, err := newAttempt(c, key, opts)
	if err != nil {
		return nil, err
	}
	l, err := a.tryShared(ctx)
	if errors.Is(err, ErrNotALock) {
		if err := await(ctx, c, key, func(h Holder) bool { return h != a.last }); err != nil {
			return nil, a.end(ctx, fmt.Errorf("%w: %w", err, ErrNotALock))
		}
		a.last = Holder{}
	}
	if errors.Is(err, ErrHeld) || errors.Is(err, ErrLost) {
		l, err = a.wait(ctx)
	}
	if err == nil {
		l.dequeued = a.dequeued // the work need not wait for that
		return l, nil
	}
	if blockedByData := !a.data.IsZero() && a.last == a.data; blockedByData {
		err = fmt.Errorf("%w: %w", err, ErrNotALock)
	}
	err = a.end(ctx, err)
	if a.dequeued != nil {
		<-a.dequeued
	}
	return nil, err
}

// TryLock acquires the lock stored at key without waiting. It returns [ErrHeld] if the lock
// is already held or others are waiting for it.
func TryLock(ctx context.Context, c *client.Client, key string, opts ...Option) (*Lease, error) {
	a, err := newAttempt(c, key, opts)
	if err != nil {
		return nil, err
	}
	l, err := a.try(ctx)
	if errors.Is(err, errQueued) && !a.queue.clearIfEmpty(ctx) {
		a.yields = false
		l, err = a.try(ctx)
	}
	return l, a.end(ctx, err)
}

// Do acquires the lock stored at key as [Lock] does, calls work, and releases the lock. The
// context passed to work is canceled when ctx is done or the lock can no longer be
// guaranteed.
//
// Do returns the error of work joined with the error of [Lease.Unlock]. [ErrLost] means
// that another holder may have acquired the lock before work returned.
func Do(ctx context.Context, c *client.Client, key string, work func(ctx context.Context, l *Lease) error, opts ...Option) (err error) {
	l, err := Lock(ctx, c, key, opts...)
	if err != nil {
		return err
	}
	both, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.Context(), func() { cancel(context.Cause(l.Context())) })
	defer func() {
		stop()
		cancel(nil)
		err = errors.Join(err, l.Unlock(ctx))
	}()
	return work(both, l)
}

// attempt is one call of Lock or TryLock. Its nonce tells its own writes from others'
// even when their answers were lost. Each request writes a value of its own, so that one
// which the network delivers late passes for no other.
type attempt struct {
	config
	client *client.Client
	key    string
	nonce  string
	random *rand.Rand // for pauses

	queue    queue
	yields   bool            // requests leave a free lock to the queue
	waiting  bool            // others may be queued behind its requests
	dequeued <-chan struct{} // unless nil, closed when the client has left the queue

	tries   int
	inDoubt bool          // a request may have taken the lock, or may do so yet
	sent    time.Duration // reading of the clock before the first of those

	last      Holder // that was seen
	handovers int    // that the dispatcher has seen
	data      Holder // the last one that turned out to be ordinary data
}

func newAttempt(c *client.Client, key string, opts []Option) (*attempt, error) {
	cfg, err := newConfig(key, opts)
	if err != nil {
		return nil, err
	}
	// The client's source of randomness shows in its request ids only.
	_, digits, _ := strings.Cut(c.NewRequestID().String(), "-")
	seed, err := hex.DecodeString(digits[:32])
	if err != nil {
		return nil, failed(key, err)
	}
	return &attempt{
		config: cfg, client: c, key: key, nonce: digits[:16], queue: newQueue(c, key), yields: true,
		random: rand.New(rand.NewPCG(binary.BigEndian.Uint64(seed), binary.BigEndian.Uint64(seed[8:]))),
	}, nil
}

// try takes the lock if it is free. A request in doubt is followed by a second one, which
// finds out what has become of the first.
func (a *attempt) try(ctx context.Context) (*Lease, error) {
	l, err := a.request(ctx)
	if a.yields && errors.Is(err, client.ErrTooLarge) { // the keys of the queue are longer than that of the lock
		a.yields = false
		l, err = a.request(ctx)
	}
	if errors.Is(err, client.ErrInDoubt) && ctx.Err() == nil {
		l, err = a.request(ctx)
	}
	return l, err
}

// request writes the key if it is absent, and otherwise tells whose it is.
func (a *attempt) request(ctx context.Context) (*Lease, error) {
	if err := ctx.Err(); err != nil {
		return nil, failed(a.key, err)
	}
	sent := a.client.Clock().Boot()
	if !a.inDoubt {
		a.sent = sent
	}
	a.tries++
	self := Holder{Value: a.value, nonce: a.nonce, try: a.tries, handovers: a.handovers}
	longer, cancel := withGrace(ctx)
	defer cancel()
	if a.waiting {
		longer, cancel = context.WithTimeout(longer, turnTimeout)
		defer cancel()
	}
	txn := a.client.Txn().If(client.KeyAbsent(a.key))
	if a.yields {
		txn.If(client.KeyAbsent(a.queue.flag()))
	}
	r, err := txn.Then(client.OpPut(a.key, self.encode(), client.WithTTL(a.ttl))).Else(client.OpGet(a.key)).Commit(longer)
	switch {
	case err != nil:
		a.inDoubt = a.inDoubt || errors.Is(err, client.ErrInDoubt)
		return nil, failed(a.key, err)
	case r.Succeeded:
		return a.hold(ctx, self, r.Version, sent)
	case r.ResultsLost: // too large for a value of this package
		a.last = Holder{nonce: "unknown"}
	case !r.Results[0].Found:
		return nil, failed(a.key, fmt.Errorf("%w: %w", ErrHeld, errQueued))
	case isOrdinaryData(r.Results[0]):
		a.data = parse(r.Results[0].Value, r.Results[0].Version)
		a.last = a.data
		return nil, failed(a.key, fmt.Errorf("%w: %w", ErrHeld, ErrNotALock))
	default:
		a.last = parse(r.Results[0].Value, r.Results[0].Version)
	}
	if a.last.nonce == a.nonce { // an earlier request has taken it
		return a.hold(ctx, a.last, r.Results[0].Version, a.sent)
	}
	return nil, fmt.Errorf("lock %q: %w: %s", a.key, ErrHeld, a.last.Value)
}

// isOrdinaryData is false for a key that expires, which may be the lock of a client in another language.
func isOrdinaryData(r client.OpResult) bool {
	return r.Expires.IsZero() && !r.Ephemeral
}

// hold returns the lock, which is this attempt's since version token. An answer that took
// long leaves little of its certainty, so it is renewed before anybody relies on it.
func (a *attempt) hold(ctx context.Context, self Holder, token uint64, sent time.Duration) (*Lease, error) {
	a.inDoubt = true // until it is somebody's, it is to be given back
	l := newLease(ctx, a, self, token, sent)
	if l.now() >= time.Duration(l.due.Load()) {
		if err := l.renewOnce(ctx); err != nil {
			return nil, err
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, failed(a.key, err)
	}
	a.inDoubt = false
	l.startRenewing()
	return l, nil
}

// end gives back what an attempt that failed may have got, and returns why it failed.
func (a *attempt) end(ctx context.Context, why error) error {
	if why == nil || !a.inDoubt {
		return why
	}
	ctx, cancel := withGrace(ctx)
	defer cancel()
	h, _, err := read(ctx, a.client, a.key)
	if err == nil && h.nonce == a.nonce {
		_, err = remove(ctx, a.client, a.key, h.encode())
	}
	if err != nil {
		return errors.Join(why, failed(a.key, errors.Join(errPending, err)))
	}
	return why
}
