package cli

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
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
		Short: "Save the cluster's id and addresses as a named context",
		Long: `Save the cluster's id and node addresses in the context file, replacing any context with the same
name. With --context NAME or RINGFORT_CONTEXT, kvctl then connects only to this cluster, even if
another cluster takes over one of the addresses.`,
		Example: `  kvctl --endpoints 10.0.0.1:7401 cluster context prod
  kvctl --context prod cluster status`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.clusterContext(cmd.Context(), args[0]) },
	}
}

func (a *app) clusterContext(ctx context.Context, name string) error {
	if name == "" || name == config.LocalContext {
		return usageErrorf("", "NAME: %q is not allowed: the name must not be empty, and %q is reserved for kvctl local", name, config.LocalContext)
	}
	status, err := a.cluster.Status(ctx)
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
	a.note("use kvctl --context %s to connect to this cluster", shellQuote(name))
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
		a.note("the context %q does not refer to this cluster; to overwrite it, run: kvctl%s cluster context %s (or choose another name)", name, flags, shellQuote(name))
	}
}

// replaceEndpoint keeps the context usable after a node is removed, by replacing its address with
// those of the remaining nodes. Where kvctl cannot do that, it warns.
func (a *app) replaceEndpoint(removed health.Node, status *health.Report) {
	if a.target.LocalDir != "" {
		return // kvctl local maintains its context
	}
	var remaining []string
	for _, n := range status.Nodes {
		if n.ID != removed.ID && n.Serving() {
			remaining = append(remaining, n.Address)
		}
	}
	remains := func(address string) bool { return slices.Contains(remaining, address) }
	if len(remaining) == 0 || remains(removed.Address) {
		return
	}
	listed, name := slices.Contains(a.target.Endpoints, removed.Address), a.target.Context
	switch {
	case listed && name != "":
		changed, _ := a.changeContext(func(file *config.File) bool {
			c, found := file.Contexts[name]
			if found {
				others := slices.DeleteFunc(slices.Clone(a.target.Endpoints), func(e string) bool { return e == removed.Address || remains(e) })
				c.Endpoints = slices.Concat(remaining, others)
				setContext(file, name, c)
			}
			return found
		})
		if changed {
			a.note("context %q now lists the remaining nodes instead of %s", name, removed.Address)
		}
	case listed || !slices.ContainsFunc(a.target.Endpoints, remains): // an endpoint may be an alias
		a.note("warning: the endpoints from %s may lead to the removed node; the remaining nodes are %s",
			a.target.From, strings.Join(remaining, ","))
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
