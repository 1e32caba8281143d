package executor

import (
	"context"
	"iter"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// DoOne is Do for an operation on the database in the context. It leaves the operation's keys as they are.
func (e *Executor) DoOne(ctx context.Context, op *kvv1.Operation, mode Mode) *kvv1.Answer {
	db, differs := database.From(ctx), false
	if kvop.VisitKeys(op, func(key *[]byte) { differs = differs || db.Prefix(*key) != "" }); differs {
		op = proto.CloneOf(op)
		kvop.StoreKeys(op, db)
	}
	return e.Do(ctx, []*kvv1.Operation{op}, mode)[0]
}

// ScanStored scans the stored keys of all databases for the node's own statistics. It authorizes nothing.
func (e *Executor) ScanStored(ctx context.Context, keys client.Keys, opts ...client.ScanOption) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		c, leave, err := e.enterScan(database.With(ctx, database.All))
		if err != nil {
			yield(client.Item{}, err)
			return
		}
		defer leave()
		for item, err := range c.Scan(ctx, keys, opts...) {
			if !yield(item, fromClient(err)) {
				return
			}
		}
	}
}

// otherDatabases returns those of the databases 1 to 15 that have keys.
func (e *Executor) otherDatabases(ctx context.Context) (found []database.Number, _ error) {
	c, leave, err := e.enterScan(database.With(ctx, database.All))
	if err != nil {
		return nil, err
	}
	defer leave()
	for prefix, err := range c.List(ctx, database.Marker, database.Separator, client.Piecewise(), client.KeysOnly()) {
		if err != nil {
			return nil, asRangeDelete(fromClient(err))
		}
		if db, _ := database.Split(prefix.Key); db != 0 && db != database.Namespaces {
			found = append(found, db)
		}
	}
	return found, nil
}
