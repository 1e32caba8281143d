package console

import (
	"context"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

// limit counts a page as one request of its user. As over gRPC, administrative actions are not refused.
func (c *Console) limit(ctx context.Context, right access.Right, memory *clientmem.Account) error {
	if right.Administers() {
		return nil
	}
	usage := access.From(ctx).Usage
	memory.MoveTo(usage.Memory(c.opts.Executor.Memory()))
	if refusal := usage.Admit(userlimit.Cost{Requests: 1}); refusal != nil {
		return refusal.Wait(ctx)
	}
	return nil
}
