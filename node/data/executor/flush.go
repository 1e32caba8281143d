package executor

import (
	"context"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Flush deletes the keys that the database in the context has in some slots, at one moment.
func (e *Executor) Flush(ctx context.Context, slots []shardmap.Arc) error {
	if err := e.authorizeDeleteRange(ctx, client.All()); err != nil {
		return err
	}
	return e.opts.Local.Flush(ctx, state.DatabasesOf(database.From(ctx)), slots)
}

// FlushAll is one Flush of every database. The caller needs the permissions for database 0 and for each
// other one that has keys.
func (e *Executor) FlushAll(ctx context.Context) error {
	if err := e.authorizeDeleteRange(database.With(ctx, 0), client.All()); err != nil {
		return err
	}
	others, err := e.otherDatabases(ctx)
	if err != nil {
		return err
	}
	flushed := state.DatabasesOf(0)
	for _, db := range others {
		if err := e.authorizeDeleteRange(database.With(ctx, db), client.All()); err != nil {
			return err
		}
		flushed |= state.DatabasesOf(db)
	}
	for db := range database.Count { // an empty one may get keys before the flush
		if e.Permits(ctx, [][]byte{db.Bound(nil)}, true) {
			flushed |= state.DatabasesOf(db)
		}
	}
	return e.opts.Local.Flush(ctx, flushed, []shardmap.Arc{{To: shardmap.Slots}})
}
