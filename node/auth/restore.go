package auth

import (
	"context"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/restoring"
)

var errRestoring = kverr.New(kverr.Unavailable, "this cluster serves no clients until its restore is complete or abandoned; see kvctl cluster status")

// Restoring returns an error while a full restore keeps the cluster closed (BK11). The shards refuse reads
// and writes too, which covers a node with an old map. They alone keep a recreated shard closed.
func (g *Guard) Restoring() error {
	if g.o.Map == nil {
		return nil
	}
	if m := g.o.Map(); restoring.IsFull(m.Restoring()) {
		return errRestoring
	}
	return nil
}

// checkPrimary says why a primary refuses the use of keys, or returns nil.
func (g *Guard) checkPrimary(ctx context.Context) error {
	if err := g.checkMigrated(ctx); err != nil {
		return err
	}
	if err := g.checkLease(); err != nil {
		return err
	}
	closed := g.Restoring()
	if closed == nil {
		return nil
	}
	if _, isRestore := restoring.FenceOf(ctx); isRestore {
		return nil
	}
	return closed
}
