package cluster

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
)

// Command returns kvctl cluster.
func Command(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{Use: "cluster", Short: "Form, inspect, verify and upgrade a cluster"},
		clusterInitCommand(env), clusterStatusCommand(env), clusterNodesCommand(env), clusterShardsCommand(env),
		clusterVerifyCommand(env), clusterContextCommand(env), balanceLeadersCommand(env), moveLeaderCommand(env),
		clusterUpgradeCommand(env), clusterPlanCommand(env), clusterEventsCommand(env), replicationFactorCommand(env),
		clusterScaleCommand(env), clusterReshardCommand(env))
}
