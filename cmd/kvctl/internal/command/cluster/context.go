package cluster

import (
	"cmp"
	"context"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/contextfile"
	"github.com/ringfort/ringfort/internal/kverr"
)

// initContext is the name under which init keeps a cluster that it was not given by name.
const initContext = "ringfort"

func clusterContextCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "context NAME",
		Short: "Save the cluster's id and addresses as a named context",
		Long: `Save the cluster's id and node addresses in the context file, replacing any context with the same
name. With --context NAME or RINGFORT_CONTEXT, kvctl then connects only to this cluster, even if
another cluster takes over one of the addresses.`,
		Example: `  kvctl --endpoints 10.0.0.1:7401 cluster context prod
  kvctl --context prod cluster status`,
		Args: cmdline.Arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error { return clusterContext(cmd.Context(), env, args[0]) },
	}
}

func clusterContext(ctx context.Context, env *cmdenv.Env, name string) error {
	if name == "" || name == config.LocalContext {
		return exit.Usagef("", "NAME: %q is not allowed: the name must not be empty, and %q is reserved for kvctl local", name, config.LocalContext)
	}
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	if status.ClusterID == "" {
		return kverr.NotInitialized
	}
	addresses := output.Strings(status.Nodes, func(n health.Node) string { return n.Address })
	path, err := config.Path(env.Getenv)
	if err != nil {
		return err
	}
	err = config.Update(path, func(file *config.File) bool {
		contextfile.Set(file, name, contextOf(env.Cluster, status.ClusterID, addresses))
		return true
	})
	if err == nil {
		noteContext(env.Out, name)
	}
	return err
}

func noteContext(out *output.Printer, name string) {
	out.Note("use kvctl --context %s to connect to this cluster", output.ShellQuote(name))
}

// keepNewCluster leaves a context with the id of a cluster that was formed. One that there
// is already is its owner's: then it only says how to change it.
func keepNewCluster(env *cmdenv.Env, id string, addresses []string) {
	name := cmp.Or(env.Cluster.Target.Context, initContext)
	kept := contextOf(env.Cluster, id, addresses)
	taken := false
	changed, ok := contextfile.Change(env, func(file *config.File) bool {
		var old config.Context
		if old, taken = file.Contexts[name]; taken {
			taken = old.ClusterID != id
			return false
		}
		contextfile.Set(file, name, kept)
		return true
	})
	switch {
	case changed:
		noteContext(env.Out, name)
	case ok && taken:
		flags := " --endpoints " + output.ShellQuote(strings.Join(kept.Endpoints, ","))
		if kept.TLSCA != "" {
			flags += " --tls-ca " + output.ShellQuote(kept.TLSCA)
		}
		if kept.Certs != "" {
			flags += " --certs " + output.ShellQuote(kept.Certs)
		}
		env.Out.Note("the context %q does not refer to this cluster; to overwrite it, run: kvctl%s cluster context %s (or choose another name)", name, flags, output.ShellQuote(name))
	}
}

func contextOf(cluster *admin.Cluster, id string, addresses []string) config.Context {
	kept := config.Context{Endpoints: addresses, ClusterID: id, TLSCA: cluster.Target.TLSCA, Certs: cluster.Target.Certs, TokenFile: cluster.Target.TokenFile}
	for _, path := range []*string{&kept.TLSCA, &kept.Certs, &kept.TokenFile} {
		if *path == "" || *path == config.SystemCA {
			continue
		}
		if abs, err := filepath.Abs(*path); err == nil {
			*path = abs
		}
	}
	return kept
}
