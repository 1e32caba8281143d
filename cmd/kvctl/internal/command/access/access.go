package access

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/accesstable"
)

// Command returns kvctl access.
func Command(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{Use: "access", Short: "Enable or disable access control, and show denied requests",
		Long: `Enable or disable access control, and show denied requests. Permissions are enforced in a cluster
that was formed with certificates. To enforce them in an existing cluster, without a restart:

  kvctl access report       count and log the requests that would be denied, but allow them
  kvctl access show         list those requests; grant permissions with kvctl role and kvctl user
  kvctl access enforce      start denying them

In the mode open, nodes that require certificates hold the users of kvctl user list to their roles,
and allow everything to all others. Nodes without certificates allow everything to everybody.

The user root, whose certificate kvctl cert create issues, always has all permissions.`},
		accessShowCommand(env),
		accessModeCommand(env, adminv1.AccessMode_ACCESS_MODE_OPEN, "open", "Give all permissions to admitted clients that are not listed as users"),
		accessModeCommand(env, adminv1.AccessMode_ACCESS_MODE_REPORT, "report", "Count and log requests that lack permission, but allow them"),
		accessModeCommand(env, adminv1.AccessMode_ACCESS_MODE_ENFORCE, "enforce", "Deny requests that lack permission"))
}

func accessModeCommand(env *cmdenv.Env, mode adminv1.AccessMode, name, short string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: short,
		Long: short + `.

The command prints the new mode. -o json prints mode, was (the previous mode) and behind, which
lists the nodes that have not confirmed the change, with name, id and reason. Exit code 4 means
that the mode cannot be changed in the cluster's current state; the message says why.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var was adminv1.AccessMode
			behind, err := accesstable.Change(cmd.Context(), env, func(t *adminv1.AccessTable) error {
				was, t.Mode = t.GetMode(), mode
				return nil
			})
			if err != nil {
				return err
			}
			return printAccessDone(env.Out, behind, output.Object{{"mode", name}, {"was", accesstable.ModeName(was)}}, accesstable.ModeWords[mode])
		},
	}
}

func accessShowCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "Show the access control mode and recently denied requests",
		Long: `Show the access control mode and the requests that each node has denied since it started, or would
have denied in report mode. Requests are grouped by user and permission (the RIGHT column), most
recent first.

-o json prints mode, the numbers of users and roles, and refusals with user, right, key, count,
last and node.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			held, err := accesstable.Get(cmd.Context(), env)
			if err != nil {
				return err
			}
			return printAccess(env.Out, held)
		},
	}
}

func printAccess(out *output.Printer, held *adminv1.GetAccessResponse) error {
	table := held.GetTable()
	slices.SortStableFunc(held.GetRefusals(), func(a, b *adminv1.AccessRefusal) int { return int(int64(b.GetLastUs() - a.GetLastUs())) })
	refusals := []output.Object{}
	var rows []string
	for _, r := range held.GetRefusals() {
		user, last := r.GetUser(), time.UnixMicro(int64(r.GetLastUs())).UTC()
		refusals = append(refusals, output.Object{{"user", user}, {"right", r.GetRight()}, output.Coding{}.Field("key", string(r.GetKey())),
			{"count", r.GetCount()}, {"last", output.Instant(last)}, {"node", r.GetNodeName()}})
		if user == "" {
			user = "(nobody)"
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%d\t%s\t%s", user, r.GetRight(), output.KeyCell(r.GetKey()), r.GetCount(),
			last.Format(time.DateTime), r.GetNodeName()))
	}
	if out.WantsJSON() {
		return out.JSON(output.Object{{"mode", accesstable.ModeName(table.GetMode())}, {"users", len(table.GetUsers())}, {"roles", len(table.GetRoles())}, {"refusals", refusals}})
	}
	if err := out.Println(fmt.Sprintf("%s; %d users, %d roles", accesstable.ModeWords[table.GetMode()], len(table.GetUsers()), len(table.GetRoles()))); err != nil || len(rows) == 0 {
		return err
	}
	return out.Table("\nUSER\tRIGHT\tNEWEST KEY\tCOUNT\tLAST (UTC)\tNODE", rows)
}

// printAccessDone prints what was done, and notes the nodes that have not heard of it.
func printAccessDone(out *output.Printer, behind []*adminv1.AccessBehind, done output.Object, text string) error {
	late := []output.Object{}
	for _, b := range behind {
		late = append(late, output.Object{{"name", b.GetNodeName()}, {"id", b.GetNodeId()}, {"reason", b.GetReason()}})
		out.Note("warning: %s has not confirmed the change and uses the previous permissions until it receives it: %s", b.GetNodeName(), b.GetReason())
	}
	return out.Result(append(done, output.Member{"behind", late}), text)
}

// checkRevoked is the error after rights were taken away that some nodes may still grant.
func checkRevoked(behind []*adminv1.AccessBehind) error {
	if len(behind) == 0 {
		return nil
	}
	names := strings.Join(output.Strings(behind, (*adminv1.AccessBehind).GetNodeName), ", ")
	return &exit.Error{Code: exit.Unavailable, Err: fmt.Errorf("the change is saved, but %s may not have received it yet", names),
		Hint: "run the command again when the node is back, or remove the node with kvctl node remove"}
}

// accessChanged ends a command that has changed a user or a role, as kind says. revoked means that
// something may have been taken away.
func accessChanged(out *output.Printer, behind []*adminv1.AccessBehind, err error, revoked bool, kind, name, verb, text string) error {
	if err != nil {
		return err
	}
	err = printAccessDone(out, behind, output.Object{{verb, name}}, fmt.Sprintf("%s %s %s", kind, name, text))
	if err != nil || !revoked {
		return err
	}
	return checkRevoked(behind)
}
