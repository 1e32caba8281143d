package kvserver

import (
	"slices"

	"google.golang.org/grpc/metadata"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
)

// The kvctl backup follow of earlier releases takes a watch of database 0 for every change of the cluster.
// Nothing else identifies it, so any watch like it is registered for all databases, and ends at the first
// change to another one (BK4).

var errOldFollower = kverr.New(kverr.Invalid, "a database other than 0 has changed, which this watch of all keys would miss: "+
	"use a newer kvctl or client, or send the header %s: 0", database.Header)

func (w *shardWatch) mayBeOldFollower() bool {
	s, ctx, r := w.call.server, w.call.ctx, w.request
	return len(r.GetFrom())+len(r.GetTo()) == 0 && !r.GetKeysOnly() && !r.GetAnyType() &&
		database.From(ctx) == 0 && len(metadata.ValueFromIncomingContext(ctx, database.Header)) == 0 &&
		s.authorizeRange(database.With(ctx, database.All), VerbWatch, nil, nil) == nil // as the backup permission allows
}

func checkOldFollower(db database.Number, set *kvv1.ChangeSet) error {
	if db == 0 && slices.ContainsFunc(set.Changes, func(c *kvv1.Change) bool { return database.InGap(c.Key) }) {
		return errOldFollower
	}
	return nil
}
