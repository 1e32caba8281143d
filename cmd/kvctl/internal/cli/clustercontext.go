package cli

import (
	"cmp"
	"context"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/internal/kverr"
)

// initContext is the name under which init keeps a cluster that it was not given by name.
const initContext = "ringfort"

func (a *app) clusterContextCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "context NAME",
		Short: "Keep the cluster under a name, in the context file",
		Long: `Write a context that names the cluster by its id, with the addresses of its nodes, or
replace the one of that name. With --context NAME, or RINGFORT_CONTEXT, kvctl then
talks to this cluster, and to no other that an address may have gone to.`,
		Example: `  kvctl --endpoints 10.0.0.1:7401 cluster context prod
  kvctl --context prod cluster status`,
		Args:        arguments("NAME"),
		Annotations: map[string]string{needsTarget: ""},
		RunE:        func(cmd *cobra.Command, args []string) error { return a.clusterContext(cmd.Context(), args[0]) },
	}
}

func (a *app) clusterContext(ctx context.Context, name string) error {
	if name == "" || name == config.LocalContext {
		return usageErrorf("", "NAME: %q cannot be chosen: kvctl local keeps %q", name, config.LocalContext)
	}
	status, err := a.askStatus(ctx)
	if err != nil {
		return err
	}
	if status.ClusterID == "" {
		return kverr.NotInitialized
	}
	addresses := inWords(status.Nodes, func(n health.Node) string { return n.Address })
	path, err := config.Path(a.getenv)
	if err != nil {
		return err
	}
	err = config.Update(path, func(file *config.File) bool {
		setContext(file, name, a.contextOf(status.ClusterID, addresses))
		return true
	})
	if err == nil {
		a.noteContext(name)
	}
	return err
}

func (a *app) noteContext(name string) {
	a.note("kvctl --context %s talks to this cluster and to no other", shellQuote(name))
}

// keepNewCluster leaves a context with the id of a cluster that was formed. One that there
// is already is its owner's: then it only says how to change it.
func (a *app) keepNewCluster(id string, addresses []string) {
	name := cmp.Or(a.target.Context, initContext)
	kept := a.contextOf(id, addresses)
	taken := false
	changed, ok := a.changeContext(func(file *config.File) bool {
		var old config.Context
		if old, taken = file.Contexts[name]; taken {
			taken = old.ClusterID != id
			return false
		}
		setContext(file, name, kept)
		return true
	})
	switch {
	case changed:
		a.noteContext(name)
	case ok && taken:
		flags := " --endpoints " + shellQuote(strings.Join(kept.Endpoints, ","))
		if kept.TLSCA != "" {
			flags += " --tls-ca " + shellQuote(kept.TLSCA)
		}
		if kept.Certs != "" {
			flags += " --certs " + shellQuote(kept.Certs)
		}
		a.note("the context %q does not name this cluster; to have it do so: kvctl%s cluster context %s", name, flags, shellQuote(name))
	}
}

func (a *app) contextOf(id string, addresses []string) config.Context {
	kept := config.Context{Endpoints: addresses, ClusterID: id, TLSCA: a.target.TLSCA, Certs: a.target.Certs, TokenFile: a.target.TokenFile}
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

func setContext(file *config.File, name string, c config.Context) {
	if file.Contexts == nil {
		file.Contexts = map[string]config.Context{}
	}
	file.Contexts[name] = c
}
