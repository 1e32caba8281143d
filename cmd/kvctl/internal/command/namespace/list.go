package namespace

import (
	"context"
	"errors"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

func listCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "list",
		SuggestFor: []string{"ls", "show", "get"},
		Short:      "Show all namespaces with their sizes and limits",
		Long: `Show the namespaces. SIZE includes the revisions that have not been compacted. The namespace default
appears with its first write. The command needs the permission to view. STATE is one of:

  ready      it serves clients
  full       it has reached its quota, and refuses additions
  importing  it serves nobody until kvctl namespace import has finished
  restoring  it serves nobody until its restore has finished

If a shard does not answer, the command lists the namespaces of the others, and exits with code 5.

-o json prints incomplete and namespaces. Each has name, state, revision, compact_revision, keys, leases,
bytes, quota_bytes, retain_revisions, retain_seconds, slot and shard. A limit of 0 stands for none.`,
		Example: "  kvctl namespace list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := list(cmd.Context(), env)
			if err != nil {
				return err
			}
			if err := printList(env.Out, resp); err != nil || !resp.GetIncomplete() {
				return err
			}
			return &exit.Error{
				Code: exit.Unavailable, Err: errors.New("some shards did not answer, so namespaces may be missing"), Hint: "kvctl cluster status shows why",
			}
		},
	}
}

// list leaves the node the time to give up on a shard.
func list(ctx context.Context, env *cmdenv.Env) (*adminv1.ListNamespacesResponse, error) {
	member := env.Cluster.Member().Within(env.TimeoutOr(cmdenv.FailoverTimeout))
	return admin.Call(ctx, member, admin.Conn.ListNamespaces, &adminv1.ListNamespacesRequest{})
}

func printList(out *output.Printer, resp *adminv1.ListNamespacesResponse) error {
	objects := []output.Object{}
	var rows []string
	for _, n := range resp.GetNamespaces() {
		objects = append(objects, namespaceJSON(n))
		rows = append(rows, output.Fields(n.GetName(), health.NamespaceState(n), n.GetRevision(), n.GetKeys(), n.GetLeases(),
			humanize.IBytes(uint64(n.GetBytes())), quotaText(n.GetLimits()), retentionText(n.GetLimits()), n.GetShard()))
	}
	switch {
	case out.WantsJSON():
		return out.JSON(output.Object{{"namespaces", objects}, {"incomplete", resp.GetIncomplete()}})
	case len(rows) > 0:
		return out.Table("NAME\tSTATE\tREVISION\tKEYS\tLEASES\tSIZE\tQUOTA\tRETAINS\tSHARD", rows)
	case !resp.GetIncomplete():
		out.Note("there are no namespaces; kvctl namespace create NAME adds one, and in a new cluster the first write of an etcd client adds default")
	}
	return nil
}

func namespaceJSON(n *adminv1.Namespace) output.Object {
	limits := n.GetLimits()
	return output.Object{
		{"name", n.GetName()}, {"state", health.NamespaceState(n)}, {"revision", n.GetRevision()}, {"compact_revision", n.GetCompactRevision()},
		{"keys", n.GetKeys()}, {"leases", n.GetLeases()}, {"bytes", n.GetBytes()}, {"quota_bytes", limits.GetMaxBytes()},
		{"retain_revisions", limits.GetRetainRevisions()}, {"retain_seconds", retainFor(limits).Seconds()},
		{"slot", n.GetSlot()}, {"shard", n.GetShard()},
	}
}
