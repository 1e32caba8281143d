package executor

import (
	"context"
	"iter"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
)

// WatchStored watches the stored keys of all databases for the node itself. It authorizes nothing, and the
// watches of clients cannot use up its place, so a node must have few.
func (e *Executor) WatchStored(ctx context.Context, opts ...client.WatchOption) iter.Seq2[client.Changes, error] {
	return e.WatchStoredKeys(ctx, client.All(), opts...)
}

// WatchStoredKeys is WatchStored for some of the keys. A watch of one key is cheap, so a node may have many.
func (e *Executor) WatchStoredKeys(ctx context.Context, keys client.Keys, opts ...client.WatchOption) iter.Seq2[client.Changes, error] {
	return func(yield func(client.Changes, error) bool) {
		c, err := e.watches.get(database.With(ctx, database.All))
		if err != nil {
			yield(client.Changes{}, err)
			return
		}
		for changes, err := range chargedWatch(ctx, e.Memory(), c, []client.Keys{keys}, opts) {
			if !yield(changes, fromClient(err)) {
				return
			}
		}
	}
}
