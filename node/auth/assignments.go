package auth

import (
	"context"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// listTimeout bounds how long a shard that is down delays the creation of a user.
const listTimeout = 2 * time.Second

// requireNamespaces applies access.RequireNamespaces to a table, which it may change.
func (s *AccessService) requireNamespaces(ctx context.Context, was replica.Value, table *adminv1.AccessTable) (err error) {
	level := s.Maps.Map().Level()
	if err := access.CheckStorable(table, level); err != nil {
		return err
	}
	if restoring.BringsUsers(ctx) { // they keep what they had in the backup
		return nil
	}
	stored := new(peerv1.VersionedAccess)
	if was.Found {
		if stored, err = registry.AccessOf(was.Data, was.Version); err != nil {
			return err
		}
	}
	return access.RequireNamespaces(stored.GetTable(), table, level, sync.OnceValues(func() (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		return s.OtherNamespaces(ctx)
	}))
}
