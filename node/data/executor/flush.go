package executor

import (
	"context"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Flush deletes the keys that the database in the context has in some slots, at one moment.
func (e *Executor) Flush(ctx context.Context, slots []shardmap.Arc) error {
	if err := e.authorizeDeleteRange(ctx, client.All()); err != nil {
		return err
	}
	return e.flush(ctx, state.DatabasesOf(database.From(ctx)), slots)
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
	return e.flush(ctx, flushed, []shardmap.Arc{{To: shardmap.Slots}})
}

// flush deletes in batches until an upgrade is finished, as the nodes that are not upgraded yet do.
func (e *Executor) flush(ctx context.Context, databases state.Databases, slots []shardmap.Arc) error {
	if m := e.Map(); m == nil || feature.Flushes.EnabledAt(m.Level()) {
		return e.opts.Local.Flush(ctx, databases, slots)
	}
	var total uint64
	for db := range database.Count {
		if !databases.Has(db) {
			continue
		}
		deleted, err := e.deleteRange(database.With(ctx, db), client.All(), slots)
		if err != nil && total > 0 { // X4
			return partlyDeleted(err)
		}
		if err != nil {
			return err
		}
		total += deleted
	}
	return nil
}
