package cuts

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/backup/restoresteps"
)

// MarkRestore implements adminv1.AdminServer. Only a kvctl whose writes have no fence calls it.
func (c *Coordinator) MarkRestore(context.Context, *adminv1.MarkRestoreRequest) (*adminv1.MarkRestoreResponse, error) {
	return nil, restoresteps.ErrOldKvctl
}
