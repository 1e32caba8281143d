package executor

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"strings"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// maxScans bounds the scans in progress, each of which may buffer about 24 MiB. Others wait.
	maxScans = 16
	// MaxWatches bounds the watches in progress. Others are refused.
	MaxWatches = 1024
	// deleteBatch is how many keys DeleteRange deletes at a time.
	deleteBatch = 1024
)

// Scan is client.Client.Scan with the caller's permissions. Few scans run at a time, so the loop must
// not wait for a client.
func (e *Executor) Scan(ctx context.Context, keys client.Keys, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	return stream(ctx, e, kvserver.VerbScan, keys, func(c *client.Client) iter.Seq2[client.Item, error] { return c.Scan(ctx, keys, opts...) })
}

// Watch is client.Client.Watch with the caller's permissions.
func (e *Executor) Watch(ctx context.Context, keys client.Keys, opts ...client.WatchOption) iter.Seq2[client.Changes, error] {
	return stream(ctx, e, kvserver.VerbWatch, keys, func(c *client.Client) iter.Seq2[client.Changes, error] {
		return evictable(ctx, func(ctx context.Context) iter.Seq2[client.Changes, error] { return c.Watch(ctx, keys, opts...) })
	})
}

// AuthorizeWatch reports whether the caller may still watch the keys. Watch checks that only when it
// delivers something, so an idle watch calls this from time to time.
func (e *Executor) AuthorizeWatch(ctx context.Context, keys client.Keys) error {
	return e.authorizeRange(ctx, kvserver.VerbWatch, keys)
}

// AuthorizeScan reports whether the caller may scan the keys.
func (e *Executor) AuthorizeScan(ctx context.Context, keys client.Keys) error {
	return e.authorizeRange(ctx, kvserver.VerbScan, keys)
}

// Count is client.Client.Count with the caller's permissions.
func (e *Executor) Count(ctx context.Context, keys client.Keys) (uint64, error) {
	c, leave, err := e.enter(ctx, kvserver.VerbScan, keys)
	if err != nil {
		return 0, err
	}
	defer leave()
	n, err := c.Count(ctx, keys)
	return n, fromClient(err)
}

// DeleteRange deletes the selected keys in some slots one by one, and is audited as a range delete. After
// an error of kind OutcomeUnknown, some of the keys may be gone.
func (e *Executor) DeleteRange(ctx context.Context, keys client.Keys, slots []shardmap.Arc) error {
	for _, verb := range []kvserver.Verb{kvserver.VerbScan, kvserver.VerbDelete, kvserver.VerbDeleteRange} {
		if err := e.authorizeRange(ctx, verb, keys); err != nil {
			return err
		}
	}
	for _, arc := range slots {
		if err := e.deleteAll(ctx, keys.InSlots(arc)); err != nil {
			return kverr.New(kverr.OutcomeUnknown, "some of the keys may remain; run the command again: %w", err)
		}
	}
	return nil
}

func (e *Executor) deleteAll(ctx context.Context, keys client.Keys) error {
	var ops []*kvv1.Operation
	flush := func() error {
		for _, a := range e.Do(ctx, ops, Mode{}) {
			if a.Error != nil {
				return wire.ErrorFromProto(a.Error)
			}
		}
		ops = nil
		return nil
	}
	for item, err := range e.Scan(ctx, keys, client.BySlot(), client.KeysOnly()) {
		ops = append(ops, &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: []byte(item.Key)})
		if err == nil && len(ops) == deleteBatch {
			err = flush()
		}
		if err != nil {
			return err
		}
	}
	return flush()
}

// stream passes on what the client library delivers for as long as the caller may see it (X1).
func stream[T any](ctx context.Context, e *Executor, verb kvserver.Verb, keys client.Keys, open func(*client.Client) iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		c, leave, err := e.enter(ctx, verb, keys)
		if err != nil {
			yield(none, err)
			return
		}
		defer leave()
		for next, err := range open(c) {
			if denied := e.authorizeRange(ctx, verb, keys); denied != nil {
				yield(none, denied)
				return
			}
			if !yield(next, fromClient(err)) {
				return
			}
		}
	}
}

func (e *Executor) authorizeRange(ctx context.Context, verb kvserver.Verb, keys client.Keys) error {
	if _, err := e.admit(ctx); err != nil {
		return err
	}
	from, to := keys.Bounds()
	return e.opts.Guard.AuthorizeRange(ctx, verb, []byte(from), []byte(to))
}

// enter authorizes and admits a scan or a watch.
func (e *Executor) enter(ctx context.Context, verb kvserver.Verb, keys client.Keys) (c *client.Client, leave func(), err error) {
	if err := e.authorizeRange(ctx, verb, keys); err != nil {
		return nil, nil, err
	}
	if c, err = e.ranges.get(ctx); err != nil {
		return nil, nil, err
	}
	if verb == kvserver.VerbWatch {
		select {
		case e.ranges.watches <- struct{}{}:
			return c, func() { <-e.ranges.watches }, nil
		default:
			return nil, nil, kverr.New(kverr.Overloaded, "this node has reached its limit of %d watches; use another node", MaxWatches)
		}
	}
	wait, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	select {
	case e.ranges.scans <- struct{}{}:
		return c, func() { <-e.ranges.scans }, nil
	case <-wait.Done():
		return nil, nil, kverr.New(kverr.Overloaded, "this node has reached its limit of %d concurrent scans; retry shortly", maxScans)
	}
}

// rangeClient is the client for scans and watches. It is opened on first use.
type rangeClient struct {
	opts           *Options
	seed           [32]byte
	scans, watches chan struct{} // semaphores

	mu     sync.Mutex
	client *client.Client
	closed bool
}

func (r *rangeClient) init(opts *Options, seed [32]byte) {
	r.opts, r.seed = opts, seed
	r.scans, r.watches = make(chan struct{}, maxScans), make(chan struct{}, MaxWatches)
}

func (r *rangeClient) get(ctx context.Context) (*client.Client, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, kverr.New(kverr.Unavailable, "this node is stopping; use another node")
	}
	if r.client != nil {
		return r.client, nil
	}
	m := r.opts.Map()
	var addresses []string
	for _, node := range m.Nodes() {
		addresses = append(addresses, node.Address)
	}
	var err error
	r.client, err = client.Open(ctx, strings.Join(addresses, ","), client.WithClusterID(m.ClusterID()), client.WithTimeout(Timeout),
		client.WithDialer(r.opts.Peers.Dial), client.WithClock(r.opts.Clock), client.WithRand(rand.NewChaCha8(r.seed)),
		client.WithDialOptions(chargeWatches(r.opts.Local.Memory())...))
	return r.client, fromClient(err)
}

func (r *rangeClient) close() error {
	r.mu.Lock()
	c := r.client
	r.closed = true
	r.mu.Unlock()
	if c == nil {
		return nil
	}
	return c.Close()
}

// fromClient gives an error of the client library a kind. What the caller cannot change, including a
// refusal of this node's own certificate, is Unavailable.
func fromClient(err error) error {
	kind := kverr.Unavailable
	switch {
	case err == nil:
		return nil
	case errors.Is(err, client.ErrInvalid):
		kind = kverr.Invalid
	case errors.Is(err, client.ErrCompacted):
		kind = kverr.Compacted
	case errors.Is(err, client.ErrOverloaded) || err == errSlowWatch:
		kind = kverr.Overloaded
	}
	return kverr.New(kind, "%w", err)
}
