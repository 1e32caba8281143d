package executor

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

// maxScans bounds the scans in progress, each of which may buffer about 24 MiB. Others wait.
const maxScans = 16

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

// enter authorizes and admits a scan.
func (e *Executor) enter(ctx context.Context, verb kvserver.Verb, keys client.Keys) (c *client.Client, leave func(), err error) {
	if err := e.authorizeRange(ctx, verb, keys); err != nil {
		return nil, nil, err
	}
	return e.enterScan(ctx)
}

func (e *Executor) enterScan(ctx context.Context) (c *client.Client, leave func(), err error) {
	if c, err = e.scans.get(ctx); err != nil {
		return nil, nil, err
	}
	if !e.scans.awaitTurn(ctx) {
		return nil, nil, e.opts.Local.NoteRefusedScan(kverr.New(kverr.Overloaded,
			"this node has reached its limit of %d concurrent scans; retry shortly", maxScans))
	}
	return c, e.scans.leave, nil
}

// rangeClient has the clients for one kind of call. That of each database is opened on first use.
type rangeClient struct {
	opts    *Options
	seed    [32]byte
	running chan struct{} // a semaphore

	mu      sync.Mutex
	clients map[database.Number]*client.Client
	closed  bool
}

func newRangeClient(opts *Options, seed [32]byte, limit int) *rangeClient {
	return &rangeClient{opts: opts, seed: seed, running: make(chan struct{}, limit), clients: make(map[database.Number]*client.Client)}
}

// awaitTurn waits for up to Timeout. If it returns true, the caller must call leave.
func (r *rangeClient) awaitTurn(ctx context.Context) bool {
	wait, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	select {
	case r.running <- struct{}{}:
		return true
	case <-wait.Done():
		return false
	}
}

func (r *rangeClient) leave() { <-r.running }

func (r *rangeClient) get(ctx context.Context) (*client.Client, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, kverr.New(kverr.Unavailable, "this node is stopping; use another node")
	}
	db := database.From(ctx)
	if c := r.clients[db]; c != nil {
		return c, nil
	}
	m := r.opts.Map()
	seed := r.seed
	seed[0] ^= byte(db)
	c, err := client.Open(ctx, endpointsOf(m), client.WithClusterID(m.ClusterID()), client.WithTimeout(Timeout),
		client.WithDialer(r.opts.Peers.Dial), client.WithClock(r.opts.Clock), client.WithRand(rand.NewChaCha8(seed)),
		client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(db))))
	if err == nil {
		r.clients[db] = c
	}
	return c, fromClient(err)
}

func endpointsOf(m *shardmap.Map) string {
	var addresses []string
	for _, node := range m.Nodes() {
		addresses = append(addresses, node.Address)
	}
	return strings.Join(addresses, ",")
}

func (r *rangeClient) close() (err error) {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	for _, c := range r.clients { // no more are added
		err = errors.Join(err, c.Close())
	}
	return err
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
	case errors.Is(err, client.ErrWrongType):
		kind = kverr.WrongType
	case errors.Is(err, client.ErrChanged):
		kind = kverr.Conflict
	case errors.Is(err, client.ErrCompacted) || errors.Is(err, client.ErrSnapshotGone):
		kind = kverr.Compacted
	case errors.Is(err, client.ErrOverloaded) || err == errSlowWatch:
		kind = kverr.Overloaded
	}
	return kverr.New(kind, "%w", err)
}
