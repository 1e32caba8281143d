package executor

import (
	"context"
	"errors"
	"iter"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
)

const (
	// minWatches is how many watches a node admits however little client memory it has.
	minWatches = 1024
	// memoryPerWatch is the client memory that admits one more. An idle watch takes about half of it.
	memoryPerWatch = 64 << 10
	// catchUpBytes is how much a watcher that is behind must read for its earlier waits to be forgiven.
	catchUpBytes = 256 << 10
)

var errSlowWatch = kverr.New(kverr.Overloaded, "the watch was ended to free memory, because its changes were read too slowly; resume from the last position")

// maxWatches bounds the watches in progress. Others are refused.
func maxWatches(pool *clientmem.Pool) int { return max(minWatches, int(pool.Limit()/memoryPerWatch)) }

// Watch is client.Client.WatchMany with the caller's permissions, which are checked again for
// everything that it delivers (X1).
func (e *Executor) Watch(ctx context.Context, keys []client.Keys, opts ...client.WatchOption) iter.Seq2[client.Changes, error] {
	return func(yield func(client.Changes, error) bool) {
		c, leave, err := e.enterWatch(ctx, keys)
		if err != nil {
			yield(client.Changes{}, err)
			return
		}
		defer leave()
		for changes, err := range chargedWatch(ctx, e.Memory(), c, keys, opts) {
			if denied := e.AuthorizeWatch(ctx, keys); denied != nil {
				yield(client.Changes{}, denied)
				return
			}
			if changes.Err = stallCause(changes.Err); e.isOwnLimit(changes.Err) { // such as memory for its buffer
				changes.Err = e.NoteRefusedWatch(changes.Err)
			}
			if !yield(changes, fromClient(err)) {
				return
			}
		}
	}
}

// AuthorizeWatch reports whether the caller may still watch the keys. Watch checks that only when it
// delivers something, so an idle watch calls this from time to time.
func (e *Executor) AuthorizeWatch(ctx context.Context, keys []client.Keys) error {
	for _, k := range keys {
		if err := e.authorizeRange(ctx, kvserver.VerbWatch, k); err != nil {
			return err
		}
	}
	return nil
}

func (e *Executor) enterWatch(ctx context.Context, keys []client.Keys) (c *client.Client, leave func(), err error) {
	if err := e.AuthorizeWatch(ctx, keys); err != nil {
		return nil, nil, err
	}
	if c, err = e.watches.get(ctx); err != nil {
		return nil, nil, err
	}
	usage := access.From(ctx).Usage
	if err := usage.AddWatch(); err != nil {
		return nil, nil, err
	}
	select {
	case e.watches.running <- struct{}{}:
		return c, func() { <-e.watches.running; usage.RemoveWatches(1) }, nil
	default:
		usage.RemoveWatches(1)
		return nil, nil, e.NoteRefusedWatch(kverr.New(kverr.Overloaded,
			"this node has reached its limit of %d watches over HTTP and kv.v1.Keyspace; use another node or raise --max-client-memory", cap(e.watches.running)))
	}
}

// NoteRefusedWatch shows in the node's status that a limit has refused a watch. It returns err.
func (e *Executor) NoteRefusedWatch(err error) error { return e.opts.Local.NoteRefusedWatch(err) }

// chargedWatch charges the buffer of a watch to the pool, and ends the watch with errSlowWatch if its
// loop holds that memory for too long.
func chargedWatch(ctx context.Context, pool *clientmem.Pool, c *client.Client, keys []client.Keys, opts []client.WatchOption) iter.Seq2[client.Changes, error] {
	return func(yield func(client.Changes, error) bool) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		buffer := access.From(ctx).Usage.Memory(pool).NewAccount()
		wait := pool.NewWait(func() { cancel(errSlowWatch) }, buffer)
		wait.Backlog = clientmem.Allowance // the buffer can begin to grow during a wait
		defer wait.End()
		read := 0
		for changes, err := range c.WatchMany(clientmem.WithWatchAccount(ctx, buffer), keys, opts...) {
			if err != nil && context.Cause(ctx) == errSlowWatch {
				err = errSlowWatch
			}
			if wait.Begin(); !yield(changes, err) {
				return
			}
			wait.End()
			for _, e := range changes.Events {
				read += len(e.Key) + len(e.Value)
			}
			if read >= catchUpBytes || !buffer.Charged() {
				read = 0
				wait.Reset()
			}
		}
	}
}

// isOwnLimit reports whether err is a refusal by this node. Other nodes show theirs themselves.
func (e *Executor) isOwnLimit(err error) bool {
	refusal, ok := errors.AsType[*kverr.Error](err)
	return ok && refusal.Kind == kverr.Overloaded && refusal.Node == string(e.opts.Self)
}

// stallCause gives the error of a stall a kind: Overloaded if a node is at a limit.
func stallCause(err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Err != nil && kverr.KindOf(e.Err) == kverr.Overloaded {
		return e.Err
	}
	return fromClient(err)
}
