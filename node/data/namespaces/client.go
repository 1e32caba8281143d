package namespaces

import (
	"context"
	"errors"
	"iter"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// Executor runs operations anywhere in the cluster, as *executor.Executor does.
type Executor interface {
	Do(context.Context, []*kvv1.Operation, executor.Mode) []*kvv1.Answer
	ScanStored(context.Context, client.Keys, ...client.ScanOption) iter.Seq2[client.Item, error]
	Map() *shardmap.Map
}

// Client reaches all namespaces. It is safe for concurrent use.
type Client struct {
	executor Executor
	quota    func() int64
	// turns let one step of a namespace be in flight. The steps of many waiting writers would otherwise
	// share a log entry, and stall the shard. Namespaces may share a turn.
	turns [64]chan struct{}
	// locals has a *local for each name that has been used.
	locals sync.Map
	// lastOther names a namespace other than the default one that has existed.
	lastOther atomic.Pointer[string]
}

// local is what this node keeps for one namespace.
type local struct {
	shown atomic.Int64 // the highest revision that this client has received
	term  atomic.Int64 // see Namespace.Term
	share *semaphore.Weighted
}

func (n Namespace) local() *local {
	known, found := n.client.locals.Load(n.name)
	if !found {
		known, _ = n.client.locals.LoadOrStore(n.name, &local{share: semaphore.NewWeighted(shareBytes)})
	}
	return known.(*local)
}

// New returns a client. The function returns the quota of a new namespace.
func New(e Executor, quota func() int64) *Client {
	c := &Client{executor: e, quota: quota}
	for i := range c.turns {
		c.turns[i] = make(chan struct{}, 1)
	}
	return c
}

// Namespace is a way to use one namespace, which need not exist.
type Namespace struct {
	client *Client
	name   string
	key    []byte

	// Serializable lets any replica answer a read that has recently been up to date.
	Serializable bool
	// Spread lets a follower on this node answer a linearizable read, after it has asked its leader.
	Spread bool
	// Strict treats an absent default namespace like any other.
	Strict bool
	// Memory, if set, is charged with the responses. Reads that it has no room for are refused.
	Memory *clientmem.Account
}

// Open returns the namespace with a valid name.
func (c *Client) Open(name string) Namespace {
	return Namespace{client: c, name: name, key: database.NamespaceKey(name)}
}

// Name returns the name of the namespace.
func (n Namespace) Name() string { return n.name }

// Key returns the stored key of the namespace, which must not be changed.
func (n Namespace) Key() []byte { return n.key }

// Do runs one request. It waits while the namespace is unready. The first write to a cluster without
// namespaces creates the default one.
func (n Namespace) Do(ctx context.Context, r mvcc.Request) (mvcc.Response, error) {
	for {
		res, err := n.send(ctx, r)
		switch {
		case errors.Is(err, mvcc.ErrUnready):
			err = n.finish(ctx)
		case errors.Is(err, mvcc.ErrNoNamespace) && n.name == database.DefaultNamespace && !n.Strict:
			if err := n.checkImplied(ctx, err); err != nil {
				return mvcc.Response{}, err
			}
			if r.Effect() == mvcc.Reads { // a health check must not keep a restore out of a new cluster
				return mvcc.ReadEmpty(r)
			}
			err = n.create(ctx)
		default:
			return res, err
		}
		if err != nil {
			return mvcc.Response{}, err
		}
	}
}

// finish takes steps until the namespace is ready.
func (n Namespace) finish(ctx context.Context) error {
	turn := n.client.turns[int(shardmap.SlotOf(n.key))%len(n.client.turns)]
	for {
		select {
		case turn <- struct{}{}:
		case <-ctx.Done():
			return kverr.New(kverr.Deadline, "namespace %s: %w", n.name, mvcc.ErrUnready)
		}
		res, err := n.send(ctx, &mvcc.Step{})
		<-turn
		if err != nil || !res.More {
			return err
		}
	}
}

func (n Namespace) execute(ctx context.Context, r mvcc.Request) (mvcc.Response, error) {
	if create, is := r.(*mvcc.Create); is && !create.ForImport && n.mayBeLost() {
		r = &mvcc.Create{Limits: create.Limits, AfterLoss: true}
	}
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_COLLECTION, Key: n.key, Value: collection.NamespaceCommand(r).Encode()}
	if r.Effect() == mvcc.Reads {
		op.Kind = kvv1.OperationKind_OPERATION_KIND_GET
		n.setLevel(op, r)
	}
	if r.Effect() == mvcc.Adds {
		release, err := n.awaitShare(ctx, len(op.Value))
		if err != nil {
			return mvcc.Response{}, err
		}
		defer release()
	}
	answer := n.client.executor.Do(access.Checked(ctx), []*kvv1.Operation{op}, executor.Mode{Memory: n.Memory, Spread: n.Spread})[0]
	if answer.Error != nil {
		return mvcc.Response{}, n.explain(wire.ErrorFromProto(answer.Error))
	}
	res, err := collection.NamespaceResponse(answer.Value)
	if _, refused := errors.AsType[mvcc.Refusal](err); err != nil && !refused {
		err = kverr.New(kverr.Internal, "the response of namespace %s: %w", n.name, err)
	}
	return res, err
}
