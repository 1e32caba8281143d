package namespaces

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/mvcc"
)

// An etcd member answers a write only after it has applied it, so the revisions that one endpoint shows never
// go back. Here another replica may have answered the write, so a node remembers the revisions that it has shown.

// maxStaleness bounds how old a serializable read can be. Clients such as Patroni act on such reads, and a
// term cannot tell them of a follower that is cut off, or that is still catching up.
const maxStaleness = time.Second

// probes reports whether a request only checks that a node is alive, which must not need a quorum.
func probes(r mvcc.Request) bool {
	_, is := r.(*mvcc.Status)
	return is
}

// setLevel chooses the consistency of a read.
func (n Namespace) setLevel(op *kvv1.Operation, r mvcc.Request) {
	switch {
	case !n.Serializable:
	case probes(r):
		op.Level = kvv1.ReadLevel_READ_LEVEL_ANY
	default:
		op.Level = kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE
		op.MaxAgeUs = uint64(maxStaleness.Microseconds())
	}
}

// send runs one command.
func (n Namespace) send(ctx context.Context, r mvcc.Request) (res mvcc.Response, err error) {
	if n.Serializable && r.Effect() == mvcc.Reads && !probes(r) {
		res, err = n.readSerializable(ctx, r)
	} else {
		res, err = n.execute(ctx, r)
	}
	n.noteOutcome(&res, err)
	if err == nil {
		raise(&n.local().shown, res.Revision)
	}
	return res, err
}

func raise(highest *atomic.Int64, value int64) {
	for known := highest.Load(); known < value && !highest.CompareAndSwap(known, value); {
		known = highest.Load()
	}
}

// readSerializable reads again linearizably if the replica is behind. A refusal does not tell whether it is.
func (n Namespace) readSerializable(ctx context.Context, r mvcc.Request) (mvcc.Response, error) {
	least := n.local().shown.Load()
	res, err := n.execute(ctx, r)
	_, refused := errors.AsType[mvcc.Refusal](err)
	if least == 0 || res.Revision >= least || err != nil && !refused {
		return res, err
	}
	n.Serializable = false
	res, err = n.execute(ctx, r)
	if err == nil && res.Revision < least { // the namespace has been created again, or is still deleting
		n.local().shown.CompareAndSwap(least, res.Revision)
	}
	return res, err
}
