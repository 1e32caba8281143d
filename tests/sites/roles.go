package sites

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
)

// ChangeRole calls admin.v1.Standby on the nodes in turn, until it succeeds or is refused for good.
func ChangeRole[R any](tb testing.TB, c *nodetest.Cluster, method func(adminv1.StandbyClient, context.Context, R, ...grpc.CallOption) (*adminv1.StandbyStatus, error), req R) (*health.Standby, error) {
	ctx, cancel := context.WithTimeout(tb.Context(), 5*time.Minute)
	defer cancel()
	for i := 0; ; i++ {
		conn := c.Conn(i % len(c.Servers))
		status, err := method(adminv1.NewStandbyClient(conn), ctx, req)
		err = errors.Join(wire.ErrorFromStatus(err, wire.MaybeSent), conn.Close())
		if err == nil || errors.Is(err, kverr.Conflict) || clock.Sleep(ctx, 100*time.Millisecond) != nil {
			return health.StandbyOf(status), err
		}
	}
}

// AwaitRole waits until what the running nodes know of the cluster's role meets a condition.
func AwaitRole(tb testing.TB, c *nodetest.Cluster, what string, is func(*health.Standby) bool) *health.Standby {
	tb.Helper()
	for began := time.Now(); ; time.Sleep(time.Second / 2) {
		s := health.StandbyOf(views.MergeStandby(c.Statuses()...))
		if is(s) {
			return s
		}
		if time.Since(began) > 3*time.Minute {
			tb.Fatalf("still waiting for %s: %v %v", what, s, s.Problems)
		}
	}
}
