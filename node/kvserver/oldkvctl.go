package kvserver

import (
	"slices"

	"google.golang.org/grpc/metadata"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
)

// The kvctl of earlier releases takes database 0 for the whole cluster. Only the form of their requests
// identifies its backup follow and its export. Any watch or scan of that form therefore covers all
// databases, and fails at the first key of another one (BK4).

const oldKvctlAdvice = "use a newer kvctl or client, or send the header " + database.Header + ": 0"

var (
	errOldFollower = kverr.New(kverr.Invalid, "a database other than 0 has changed, which this watch of all keys would miss: %s", oldKvctlAdvice)
	errOldExport   = kverr.New(kverr.Invalid, "a database other than 0 has keys, which this scan of all keys would miss: %s", oldKvctlAdvice)
)

// rangeRequest is the request of a scan or a watch.
type rangeRequest interface {
	GetFrom() []byte
	GetTo() []byte
	GetKeysOnly() bool
	GetAnyType() bool
}

// expectsEverything reports whether a caller that is unaware of databases asks for all keys and values,
// and may read those of every database, as the backup permission allows.
func (call *serverStream) expectsEverything(r rangeRequest) bool {
	ctx, readsAll := call.ctx, call.server.opts.ReadsAllDatabases
	return len(r.GetFrom())+len(r.GetTo()) == 0 && !r.GetKeysOnly() && !r.GetAnyType() &&
		database.From(ctx) == 0 && len(metadata.ValueFromIncomingContext(ctx, database.Header)) == 0 &&
		(readsAll == nil || readsAll(ctx))
}

func (w *shardWatch) mayBeOldFollower() bool { return w.call.expectsEverything(w.request) }

func (call *serverStream) mayBeOldExport(r *kvv1.ScanRequest) bool {
	return r.GetOrder() == kvv1.ScanOrder_SCAN_ORDER_SLOT && r.GetLimit() == 0 && !r.GetReverse() && !r.GetCountOnly() &&
		call.server.hasDatabases() && call.expectsEverything(r)
}

func checkOldFollower(db database.Number, set *kvv1.ChangeSet) error {
	if db == 0 && slices.ContainsFunc(set.Changes, func(c *kvv1.Change) bool { return database.InGap(c.Key) }) {
		return errOldFollower
	}
	return nil
}
