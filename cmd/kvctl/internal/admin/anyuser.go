package admin

import (
	"context"
	"errors"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
)

// AnyUser is Member for a quick question that needs no permission. It does without the probe for a user
// who may not view the cluster.
func (c *Cluster) AnyUser() Route {
	return func(ctx context.Context, do Action) error {
		if err := c.Member()(ctx, do); !errors.Is(err, kverr.Denied) {
			return err
		}
		return inTurn(ctx, c.timedOut.last(c.Target.Endpoints), wire.Unsent, func(address string) error {
			conn, err := c.open(address)
			if err != nil {
				return err
			}
			defer conn.close()
			ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
			defer cancel()
			return wire.ErrorFromStatus(do(ctx, conn), wire.Unsent)
		})
	}
}
