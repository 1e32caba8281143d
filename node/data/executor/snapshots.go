package executor

import (
	"context"
	"iter"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/text/snapshottoken"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
)

// maxSnapshotCalls bounds the calls that open or close a snapshot, or get a key from one. Others wait.
// They buffer no pages, and an opening may wait for a hold, so they do not count among the maxScans.
const maxSnapshotCalls = 256

// OpenSnapshot is client.Client.Snapshot with the caller's permissions. It returns the token, and the
// executor keeps nothing.
func (e *Executor) OpenSnapshot(ctx context.Context, selections []client.Keys) (token string, _ error) {
	for _, keys := range selections {
		if err := e.AuthorizeScan(ctx, keys); err != nil {
			return "", err
		}
	}
	c, leave, err := e.enterSnapshotCall(ctx)
	if err != nil {
		return "", err
	}
	defer leave()
	opened, err := c.Snapshot(asCaller(ctx), selections...)
	if err != nil {
		return "", fromClient(err)
	}
	return snapshottoken.Tag(database.From(ctx), opened.Token()), nil
}

// CloseSnapshot reports whether it has reached all nodes of the snapshot. As over gRPC, any user who
// has the token may close it.
func (e *Executor) CloseSnapshot(ctx context.Context, token string) (complete bool, _ error) {
	if _, err := e.admit(ctx); err != nil {
		return false, err
	}
	if err := e.opts.Guard.Authorize(ctx, "close-snapshot", access.Keys); err != nil {
		return false, err
	}
	c, leave, err := e.enterSnapshotCall(ctx)
	if err != nil {
		return false, err
	}
	defer leave()
	_, token = snapshottoken.Split(token)
	resumed, err := c.ResumeSnapshot(ctx, token)
	if err != nil {
		return false, fromClient(err)
	}
	return resumed.Close() == nil, nil
}

func (e *Executor) enterSnapshotCall(ctx context.Context) (c *client.Client, leave func(), err error) {
	if c, err = e.snapshots.get(ctx); err != nil {
		return nil, nil, err
	}
	if !e.snapshots.awaitTurn(ctx) {
		return nil, nil, kverr.New(kverr.Overloaded, "this node has reached its limit of %d concurrent requests for snapshots; retry shortly", maxSnapshotCalls)
	}
	return c, e.snapshots.leave, nil
}

// Snapshot reads from the snapshot of a token. A token grants no permission, so each read is authorized
// like one of the current data (X1).
type Snapshot struct {
	executor *Executor
	token    string
}

// Snapshot does not check the token. Each read does.
func (e *Executor) Snapshot(token string) Snapshot { return Snapshot{e, token} }

func (s Snapshot) resume(ctx context.Context, c *client.Client) (*client.Snapshot, error) {
	token, err := snapshottoken.Untag(database.From(ctx), s.token)
	if err != nil {
		return nil, &client.Error{Op: "snapshot", Kind: client.ErrBadToken, Err: err}
	}
	return c.ResumeSnapshot(ctx, token)
}

// Get returns an item with version 0 if the key did not exist.
func (s Snapshot) Get(ctx context.Context, key []byte) (client.Item, error) {
	e := s.executor
	if _, err := e.admit(ctx); err != nil {
		return client.Item{}, err
	}
	if err := e.opts.Guard.AuthorizeKey(ctx, kvserver.VerbGet, database.From(ctx).Store(key)); err != nil {
		return client.Item{}, err
	}
	c, leave, err := e.enterSnapshotCall(ctx)
	if err != nil {
		return client.Item{}, err
	}
	defer leave()
	resumed, err := s.resume(ctx, c)
	if err != nil {
		return client.Item{}, fromClient(err)
	}
	results, err := resumed.GetMany(asCaller(ctx), []string{string(key)})
	if err != nil {
		return client.Item{}, fromClient(err)
	}
	return results[0].Item, nil
}

// Scan is Executor.Scan on the snapshot.
func (s Snapshot) Scan(ctx context.Context, keys client.Keys, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	return streamSnapshot(ctx, s, keys, func(resumed *client.Snapshot) iter.Seq2[client.Item, error] {
		return resumed.Scan(asCaller(ctx), keys, opts...)
	})
}

// List is Executor.List on the snapshot.
func (s Snapshot) List(ctx context.Context, prefix, separator string, opts ...client.ScanOption) iter.Seq2[client.Entry, error] {
	return streamSnapshot(ctx, s, client.Prefix(prefix), func(resumed *client.Snapshot) iter.Seq2[client.Entry, error] {
		return resumed.List(asCaller(ctx), prefix, separator, opts...)
	})
}

func streamSnapshot[T any](ctx context.Context, s Snapshot, keys client.Keys, open func(*client.Snapshot) iter.Seq2[T, error]) iter.Seq2[T, error] {
	return stream(ctx, s.executor, kvserver.VerbScan, keys, func(c *client.Client) iter.Seq2[T, error] {
		resumed, err := s.resume(ctx, c)
		if err != nil {
			return func(yield func(T, error) bool) { yield(*new(T), err) }
		}
		return open(resumed)
	})
}

// Count is Executor.Count on the snapshot.
func (s Snapshot) Count(ctx context.Context, keys client.Keys, opts ...client.ScanOption) (uint64, error) {
	c, leave, err := s.executor.enter(ctx, kvserver.VerbScan, keys)
	if err != nil {
		return 0, err
	}
	defer leave()
	resumed, err := s.resume(ctx, c)
	if err != nil {
		return 0, fromClient(err)
	}
	n, err := resumed.Count(asCaller(ctx), keys, opts...)
	return n, fromClient(err)
}
