package shard

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
)

// noteSystemState follows a repair of the system shard, which may have undone recent changes without
// a trace. Only the operator knows what the schedule and the settings should be.
func noteSystemState(ctx context.Context, env *cmdenv.Env, address string) {
	env.Out.Note("the system shard may have lost recent changes, so check the users and roles, and what is now in force:")
	env.Out.Note("backup schedule: %s", scheduleInForce(ctx, env, address))
	env.Out.Note("cluster settings: %s", settingsInForce(ctx, env))
}

// scheduleInForce asks only the node that did the repair, since others may still have a lost schedule.
func scheduleInForce(ctx context.Context, env *cmdenv.Env, address string) string {
	node := env.Cluster.Node(address, wire.Unsent).Within(env.Timeout)
	status, err := admin.Call(ctx, node, admin.Conn.NodeStatus, &adminv1.NodeStatusRequest{})
	if err != nil {
		return fmt.Sprintf("unknown (%v); see kvctl backup schedule show", err)
	}
	schedule := status.GetBackups().GetSchedule()
	if schedule == nil || status.GetBackups().GetLost() {
		return "NONE; if the cluster had one, run kvctl backup schedule set"
	}
	text := fmt.Sprintf("to %s every %s", schedule.GetLocation(), output.Period(float64(schedule.GetEveryUs())/1e6))
	if schedule.GetKeepUs() > 0 {
		text += ", kept for " + output.Period(float64(schedule.GetKeepUs())/1e6)
	}
	if schedule.GetContinuous() {
		text += ", continuous"
	}
	return text
}

func settingsInForce(ctx context.Context, env *cmdenv.Env) string {
	report, err := clusterops.ListSettings(ctx, env, "")
	if err != nil {
		return fmt.Sprintf("unknown (%v); see kvctl settings list", err)
	}
	var stored []string
	for _, s := range report.GetSettings() {
		if s.GetClusterValue() != "" {
			stored = append(stored, s.GetName()+"="+s.GetClusterValue())
		}
	}
	return cmp.Or(strings.Join(stored, ", "), "none; every node uses its own flags")
}
