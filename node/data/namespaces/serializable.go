package namespaces

import (
	"context"
	"errors"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// An etcd member answers a write only after it has applied it, so the revisions that one endpoint shows never
// go back. Here another replica may have answered the write, so a node remembers the revisions that it has shown.

// send runs one command.
func (n Namespace) send(ctx context.Context, r mvcc.Request) (res mvcc.Response, err error) {
	_, probes := r.(*mvcc.Status) // a liveness probe must not need a quorum
	if n.Serializable && r.Effect() == mvcc.Reads && !probes {
		res, err = n.readSerializable(ctx, r)
	} else {
		res, err = n.execute(ctx, r)
	}
	if err != nil {
		return res, err
	}
	shown := &n.local().shown
	for known := shown.Load(); known < res.Revision && !shown.CompareAndSwap(known, res.Revision); {
		known = shown.Load()
	}
	return res, nil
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
