package clusterops

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/internal/clock"
)

// MoveTimeout is how long a command waits for moves before it checks that they make progress.
const MoveTimeout = time.Hour

// stalledAfter is how long that check watches the moves. It covers the pause after a failed step.
const stalledAfter = 2 * time.Minute

// WhileMoving calls wait, which waits for moves and may be repeated. An explicit --timeout limits it.
// Otherwise it is called again after each MoveTimeout, for as long as the moves make progress.
func WhileMoving(env *cmdenv.Env, cmd *cobra.Command, wait func(limit time.Duration) error) error {
	if cmd.Flags().Changed("timeout") {
		return wait(env.Timeout)
	}
	return whileAdvancing(cmd.Context(), wait, func() (*adminv1.PlacementPlanResponse, error) {
		return admin.Call(cmd.Context(), env.SystemLeader(env.Timeout), admin.Conn.PlacementPlan, &adminv1.PlacementPlanRequest{})
	})
}

// LeaderWhileMoving is SystemLeader for a call that waits for moves.
func LeaderWhileMoving(env *cmdenv.Env, cmd *cobra.Command) admin.Route {
	return func(ctx context.Context, do admin.Action) error {
		return WhileMoving(env, cmd, func(limit time.Duration) error { return env.SystemLeader(limit)(ctx, do) })
	}
}

type planSource func() (*adminv1.PlacementPlanResponse, error)

func whileAdvancing(ctx context.Context, wait func(limit time.Duration) error, ask planSource) error {
	for {
		began := time.Now()
		if err := wait(MoveTimeout); err == nil || time.Since(began) < MoveTimeout || !advances(ctx, ask) {
			return err
		}
	}
}

// advances reports whether a move sends data or ends within stalledAfter.
func advances(ctx context.Context, ask planSource) bool {
	var before *adminv1.PlacementPlanResponse
	for began := time.Now(); time.Since(began) < stalledAfter; {
		if plan, err := ask(); err == nil {
			if before != nil && advanced(before, plan) {
				return true
			}
			before = plan
		}
		if clock.Sleep(ctx, time.Second) != nil {
			break
		}
	}
	return false
}

func advanced(before, now *adminv1.PlacementPlanResponse) bool {
	return len(now.GetNext()) < len(before.GetNext()) || slices.ContainsFunc(now.GetMoving(), func(s *adminv1.PlacementStep) bool {
		return slices.ContainsFunc(before.GetMoving(), func(was *adminv1.PlacementStep) bool {
			return was.GetShard() == s.GetShard() && was.GetSentBytes() < s.GetSentBytes()
		})
	})
}
