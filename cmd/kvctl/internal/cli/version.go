package cli

import (
	"context"
	"fmt"
	"sync"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/internal/version"
)

func versionText() string { return "kvctl " + version.String() }

// serverVersion is what one endpoint says.
type serverVersion struct {
	Address string `json:"address"`
	Name    string `json:"name,omitempty"`
	Version string `json:"version,omitempty"`
	Problem string `json:"problem,omitempty"` // why there is no version
}

func versionCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the versions of kvctl and the nodes",
		Long: `Print the version of kvctl and of the node at each endpoint. Unreachable nodes are reported but do
not cause an error.`,
		Annotations: map[string]string{cmdline.NeedsTarget: cmdline.TargetOptional},
		RunE: func(cmd *cobra.Command, _ []string) error {
			servers := askVersions(cmd.Context(), env.Cluster)
			if env.Out.WantsJSON() {
				return env.Out.JSON(struct {
					version.Info
					Servers []serverVersion `json:"servers"`
				}{version.Get(), servers})
			}
			fmt.Fprintln(env.Out.Stdout, versionText())
			for _, s := range servers {
				if s.Problem != "" {
					env.Out.Note("%s is unreachable: %s", s.Address, s.Problem)
					continue
				}
				fmt.Fprintf(env.Out.Stdout, "%s %s (%s)\n", s.Name, s.Version, s.Address)
			}
			return nil
		},
	}
}

func askVersions(ctx context.Context, cluster *admin.Cluster) []serverVersion {
	servers := make([]serverVersion, len(cluster.Target.Endpoints))
	var wait sync.WaitGroup
	for i, address := range cluster.Target.Endpoints {
		wait.Go(func() {
			status, err := cluster.Identify(ctx, address)
			servers[i] = serverVersion{Address: address, Name: status.GetNode().GetName(), Version: status.GetVersion()}
			if err != nil {
				servers[i].Problem = err.Error()
			}
		})
	}
	wait.Wait()
	return servers
}
