package namespace

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Command returns kvctl namespace.
func Command(env *cmdenv.Env) *cobra.Command {
	parent := &cobra.Command{Use: "namespace", SuggestFor: []string{"namespaces", "ns", "etcd"}, Short: "Manage the stores that etcd clients use"}
	return cmdline.Parent(parent, createCommand(env), listCommand(env), limitCommand(env), removeCommand(env), importCommand(env))
}

// writer leads to a node for a change that must not be sent twice.
func writer(env *cmdenv.Env) admin.Route {
	return env.Cluster.Endpoint(wire.MaybeSent).Within(env.TimeoutOr(cmdenv.FailoverTimeout))
}

func checkName(name string) error {
	if err := database.CheckNamespace(name); err != nil {
		return exit.Usagef("", "NAME: %v", err)
	}
	return nil
}

func notFound(name string) error {
	return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("there is no namespace %s", name), Hint: "kvctl namespace list shows all namespaces"}
}

// withLimitFlags completes a command that takes NAME and the flags for limits.
func withLimitFlags(cmd *cobra.Command, run func(ctx context.Context, name string, limits *adminv1.NamespaceLimits) error) *cobra.Command {
	var f limitFlags
	f.register(cmd)
	cmd.Args = cmdline.Arguments("NAME")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkName(args[0]); err != nil {
			return err
		}
		limits, err := f.given(cmd)
		if err != nil {
			return err
		}
		return run(cmd.Context(), args[0], limits)
	}
	return cmd
}

func createCommand(env *cmdenv.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "create NAME",
		SuggestFor: []string{"add", "new"},
		Short:      "Create an empty namespace",
		Long: `Create a namespace, which behaves like one etcd cluster. Clients reach it as a user that kvctl user set
--namespace has assigned to it. NAME has up to 63 lowercase letters, digits, dots, hyphens and underscores.
Without --quota, it has that of the cluster setting namespace-quota. kvctl namespace limit --help explains
the limits. The command needs the permission to grant.

-o json prints the namespace as kvctl namespace list does. Exit code 4 means that it already exists.`,
		Example: "  kvctl namespace create patroni --quota 1GiB --retain-for 1h",
	}
	return withLimitFlags(cmd, func(ctx context.Context, name string, limits *adminv1.NamespaceLimits) error {
		resp, err := admin.Call(ctx, writer(env), admin.Conn.CreateNamespace, &adminv1.CreateNamespaceRequest{Name: name, Limits: limits})
		if err != nil {
			return err
		}
		n := resp.GetNamespace()
		noteSharedSlot(ctx, env, n)
		text := fmt.Sprintf("created namespace %s on shard %d (%s)", name, n.GetShard(), limitsText(n.GetLimits()))
		return output.Applied(env.Out.Result(namespaceJSON(n), text))
	})
}

// noteSharedSlot tells the user while another name is still easy to choose.
func noteSharedSlot(ctx context.Context, env *cmdenv.Env, created *adminv1.Namespace) {
	all, err := list(ctx, env)
	if err != nil {
		env.Out.Note("warning: could not check whether another namespace has the same slot: %v", err)
	}
	for _, n := range all.GetNamespaces() {
		if n.GetSlot() == created.GetSlot() && n.GetName() != created.GetName() {
			env.Out.Note("namespace %s has the same slot, %d, so the two always share a shard; if both will be large or busy, choose another name",
				n.GetName(), n.GetSlot())
		}
	}
}

func limitCommand(env *cmdenv.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "limit NAME",
		SuggestFor: []string{"set", "quota"},
		Short:      "Change the quota or the retention of a namespace",
		Long: `Change the limits that the flags name, and keep the others. The command needs the permission to grant.

At its quota, a namespace refuses puts and new leases. Reads, deletes and compactions continue. The size
includes old revisions, so deleting frees space only after a compaction.

Without a retention, revisions stay until a client compacts them. With both --retain-revisions and
--retain-for, the namespace keeps what either asks for. It compacts only while it is written.

-o json prints the namespace as kvctl namespace list does. Exit code 3 means that it does not exist.`,
		Example: "  kvctl namespace limit default --quota 8GiB\n  kvctl namespace limit patroni --retain-revisions 10000 --retain-for 0",
	}
	return withLimitFlags(cmd, func(ctx context.Context, name string, limits *adminv1.NamespaceLimits) error {
		if limits.MaxBytes == nil && limits.RetainRevisions == nil && limits.RetainForUs == nil {
			return exit.Usagef("pass --quota, --retain-revisions or --retain-for", "no limit to change")
		}
		resp, err := admin.Call(ctx, writer(env), admin.Conn.LimitNamespace, &adminv1.LimitNamespaceRequest{Name: name, Limits: limits})
		if errors.Is(err, kverr.CondFailed) {
			return notFound(name)
		}
		if err != nil {
			return err
		}
		n := resp.GetNamespace()
		if n.GetState() == adminv1.NamespaceState_NAMESPACE_STATE_FULL {
			env.Out.Note("warning: the namespace has reached this quota, and refuses additions")
		}
		return output.Applied(env.Out.Result(namespaceJSON(n), fmt.Sprintf("limited namespace %s (%s)", name, limitsText(n.GetLimits()))))
	})
}

func removeCommand(env *cmdenv.Env) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:        "remove NAME",
		SuggestFor: []string{"delete", "rm", "drop"},
		Short:      "Delete a namespace with all its data",
		Long: `Delete a namespace with its keys, revisions and leases. Its clients get errors until it is created again,
which also holds for default. A new namespace with the same name continues after the last revision, and has
compacted all earlier ones. Users keep their assignment to the name. The command needs --yes and the
permission to grant.

-o json prints name. Exit code 3 means that there is no such namespace.`,
		Example: "  kvctl namespace remove patroni --yes",
		Args:    cmdline.Arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			if err := checkName(name); err != nil {
				return err
			}
			if !yes {
				return exit.Usagef("pass --yes to confirm", "this deletes all keys, revisions and leases of namespace %s", name)
			}
			resp, err := admin.Call(cmd.Context(), writer(env), admin.Conn.RemoveNamespace, &adminv1.RemoveNamespaceRequest{Name: name})
			if err != nil {
				return err
			}
			if !resp.GetExisted() {
				return notFound(name)
			}
			return output.Applied(env.Out.Result(output.Object{{"name", name}}, "removed namespace "+name))
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the deletion")
	return cmd
}
