package access

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/accesstable"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/text/usertoken"
)

// UserCommand returns kvctl user.
func UserCommand(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{Use: "user", Short: "Manage users, their roles, limits and access tokens",
		Long: `Manage users, their roles, limits and access tokens. A user is a person or an application that
authenticates with a certificate (kvctl cert user NAME) or a token (kvctl user token NAME).

  kvctl role set invoices --read invoices/ --write invoices/
  kvctl user set billing --roles invoices
  kvctl user token billing > billing.token`},
		userListCommand(env), userShowCommand(env), userSetCommand(env), userTokenCommand(env), userAbleCommand(env, true), userAbleCommand(env, false), userDeleteCommand(env))
}

func findUser(t *adminv1.AccessTable, name string) (*adminv1.AccessUser, error) {
	i := slices.IndexFunc(t.GetUsers(), func(u *adminv1.AccessUser) bool { return u.GetName() == name })
	if i < 0 {
		return nil, &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("user %s does not exist", name), Hint: "kvctl user list shows all users; kvctl user set NAME --roles ROLE creates one"}
	}
	return t.GetUsers()[i], nil
}

func userListCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List users and their roles",
		Long: `List users and their roles. The user root is not listed: its certificate grants all permissions.

-o json prints a list with name, roles, disabled, tokens and limits, as kvctl user show does. The
table has columns for limits and etcd namespaces if any user has them.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			held, err := accesstable.Get(cmd.Context(), env)
			if err != nil {
				return err
			}
			users, header := []output.Object{}, "NAME\tROLES\tTOKENS\tSTATE"
			limited := slices.ContainsFunc(held.GetTable().GetUsers(), accesstable.HasLimits)
			if limited {
				header += "\tLIMITS"
			}
			namespaced := slices.ContainsFunc(held.GetTable().GetUsers(), func(u *adminv1.AccessUser) bool { return u.GetNamespace() != "" })
			if namespaced {
				header += "\tNAMESPACE"
			}
			var rows []string
			for _, u := range held.GetTable().GetUsers() {
				row := output.Fields(u.GetName(), strings.Join(u.GetRoles(), ","), len(u.GetTokens()), userState(u))
				if limited {
					row += "\t" + accesstable.LimitsText(u.GetLimits())
				}
				if namespaced {
					row += "\t" + namespaceOf(u)
				}
				users, rows = append(users, userJSON(u)), append(rows, row)
			}
			if env.Out.WantsJSON() {
				return env.Out.JSON(users)
			}
			return env.Out.Table(header, rows)
		},
	}
}

func userState(u *adminv1.AccessUser) string {
	if u.GetDisabled() {
		return "disabled"
	}
	return "enabled"
}

func namespaceOf(u *adminv1.AccessUser) string {
	return cmp.Or(u.GetNamespace(), database.DefaultNamespace)
}

func userJSON(u *adminv1.AccessUser) output.Object {
	tokens := []output.Object{}
	for _, t := range u.GetTokens() {
		tokens = append(tokens, output.Object{{"created", output.Instant(time.UnixMicro(int64(t.GetCreatedUs())))}})
	}
	user := output.Object{{"name", u.GetName()}, {"roles", append([]string{}, u.GetRoles()...)}, {"disabled", u.GetDisabled()}, {"tokens", tokens}}
	if accesstable.HasLimits(u) {
		user = append(user, output.Member{"limits", accesstable.LimitsJSON(u.GetLimits())})
	}
	if u.GetNamespace() != "" {
		user = append(user, output.Member{"namespace", u.GetNamespace()})
	}
	return user
}

func userShowCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "Show a user's roles and limits",
		Long: `Show a user's roles and limits. kvctl clients shows how much of them it uses.

-o json prints name, roles, disabled, tokens and limits. Each token has only its creation time. The
limits are max_connections, max_watches, max_rate, max_bandwidth and max_memory, with 0 for none.
The field is omitted for a user without any limit. A user with its own etcd namespace also has
the field namespace, which is "-" for a user who reaches none.`,
		Args: cmdline.Arguments("NAME"), Annotations: map[string]string{cmdline.NeedsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			held, err := accesstable.Get(cmd.Context(), env)
			if err != nil {
				return err
			}
			u, err := findUser(held.GetTable(), args[0])
			if err != nil {
				return err
			}
			text := fmt.Sprintf("name    %s\nstate   %s\nroles   %s\ntokens  %d\nlimits  %s",
				u.GetName(), userState(u), cmp.Or(strings.Join(u.GetRoles(), ","), "none"), len(u.GetTokens()), accesstable.LimitsText(u.GetLimits()))
			if u.GetNamespace() == database.NoNamespace {
				text += "\netcd    no namespace"
			} else if u.GetNamespace() != "" {
				text += "\netcd    namespace " + u.GetNamespace()
			}
			return env.Out.Result(userJSON(u), text)
		},
	}
}

func userSetCommand(env *cmdenv.Env) *cobra.Command {
	var roles []string
	var namespace string
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Create a user, or change its roles, limits or etcd namespace",
		Long: `Create a user, or change its roles, limits or etcd namespace. What you do not name stays as it is.

--roles is required for a new user. The user has the combined permissions of these roles, and
loses any role that is not listed.

--namespace selects the namespace that the user reaches on the etcd port. A change ends the user's
open etcd streams. A new user has default as long as the cluster has no other namespace. After that
it has none, and needs --namespace for a role with permissions in etcd.

The --max flags limit what the user takes of each node, on all ports together. They apply at once,
and a lower --max-connections closes the user's newest connections.
docs/operate/access.md explains what is counted, and kvctl clients shows the current usage.

If roles were revoked or the namespace has changed, exit code 5 means that the change is saved but
some nodes have not confirmed it; see kvctl user disable --help.`,
		Example: `  kvctl user set billing --roles invoices,reports
  kvctl user set billing --max-connections 50 --max-rate 1000
  kvctl user set patroni --roles tenant --namespace postgres`,
		Args: cmdline.Arguments("NAME"), Annotations: map[string]string{cmdline.NeedsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			limits, err := accesstable.ParseLimitFlags(cmd)
			if err != nil {
				return err
			}
			change := userChange{name: args[0], setRoles: cmd.Flags().Changed("roles"), roles: roles, limits: limits}
			if cmd.Flags().Changed("namespace") {
				if err := database.CheckNamespace(namespace); err != nil {
					return exit.Usagef("kvctl namespace list shows the namespaces", "--namespace: %v", err)
				}
				change.namespace = namespace
			}
			if !change.setRoles && len(limits) == 0 && namespace == "" {
				return exit.Usagef("kvctl role list shows the roles; use --roles '' for a user without roles", "--roles is required unless you change a limit or the namespace")
			}
			return setUser(cmd.Context(), env, change)
		},
	}
	cmd.Flags().StringSliceVar(&roles, "roles", nil, "complete list of the user's roles")
	cmd.Flags().StringVar(&namespace, "namespace", "", "etcd namespace of the user")
	accesstable.AddLimitFlags(cmd)
	return cmd
}

// userChange is what kvctl user set was asked to do.
type userChange struct {
	name      string
	setRoles  bool
	roles     []string
	limits    accesstable.LimitChanges
	namespace string // empty keeps it
}

func setUser(ctx context.Context, env *cmdenv.Env, c userChange) error {
	var user *adminv1.AccessUser
	fewer := false
	behind, err := accesstable.Change(ctx, env, func(t *adminv1.AccessTable) (err error) {
		if user, err = findUser(t, c.name); err != nil {
			if !c.setRoles && c.name != "root" { // probably a misspelled name; the node explains why root is refused
				return err
			}
			user = &adminv1.AccessUser{Name: c.name}
			t.Users = append(t.Users, user)
		}
		if c.setRoles {
			fewer = slices.ContainsFunc(user.GetRoles(), func(role string) bool { return !slices.Contains(c.roles, role) })
			user.Roles = c.roles
		}
		if c.namespace != "" {
			fewer = fewer || c.namespace != namespaceOf(user) // a node that is behind still lets the user into the old one
			user.Namespace = c.namespace
		}
		c.limits.Apply(user)
		return nil
	})
	if err == nil && c.namespace == database.DefaultNamespace {
		env.Out.Note("while other users have other namespaces, etcd clients that do not log in as a user no longer reach default")
	} else if err == nil && c.namespace != "" {
		noteAbsentNamespace(ctx, env, c.namespace)
	}
	var has []string
	if c.setRoles {
		has = append(has, "the roles "+strings.Join(c.roles, ", "))
	}
	if c.namespace != "" {
		has = append(has, "the etcd namespace "+c.namespace)
	}
	if len(c.limits) > 0 {
		has = append(has, "these limits on each node: "+accesstable.LimitsText(user.GetLimits()))
	}
	return accessChanged(env.Out, behind, err, fewer, "user", c.name, "set", "has "+strings.Join(has, " and "))
}

// noteAbsentNamespace catches a misspelled name. It is no error, because a restore or an import may follow.
func noteAbsentNamespace(ctx context.Context, env *cmdenv.Env, name string) {
	all, err := admin.Call(ctx, env.Member(), admin.Conn.ListNamespaces, &adminv1.ListNamespacesRequest{})
	isNamed := func(n *adminv1.Namespace) bool { return n.GetName() == name }
	if err == nil && !all.GetIncomplete() && !slices.ContainsFunc(all.GetNamespaces(), isNamed) {
		env.Out.Note("warning: there is no namespace %s, so the user's etcd clients get errors until you create it", name)
	}
}

func userAbleCommand(env *cmdenv.Env, disable bool) *cobra.Command {
	verb, text, about := "enable", "is enabled", "Restore the permissions of a disabled user"
	if disable {
		verb, text, about = "disable", "is disabled", "Revoke a user's access immediately, but keep its roles"
	}
	cmd := &cobra.Command{
		Use: verb + " NAME", Short: about, Args: cmdline.Arguments("NAME"), Annotations: map[string]string{cmdline.NeedsTarget: ""},
		Long: about + ".",
		RunE: func(cmd *cobra.Command, args []string) error {
			behind, err := accesstable.Change(cmd.Context(), env, func(t *adminv1.AccessTable) error {
				user, err := findUser(t, args[0])
				if err == nil {
					user.Disabled = disable
				}
				return err
			})
			return accessChanged(env.Out, behind, err, disable, "user", args[0], verb+"d", text)
		},
	}
	if disable {
		cmd.Long += `

The command returns when all nodes have applied the change. From then on the user's requests are
denied in every access mode, and its open scans and watches end within a second.

Exit code 5 means that the change is saved but the listed nodes have not confirmed it. A node that
is down or disconnected may serve the user until it receives the change from another node.`
	}
	return cmd
}

func userDeleteCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a user, and revoke its tokens and certificates",
		Long: `Delete a user, and revoke its tokens and the certificates that were issued for it so far. A later
user of that name needs a new certificate.

Exit code 5 means that the change is saved but some nodes have not confirmed it; see kvctl user
disable --help.`,
		Args: cmdline.Arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			behind, err := accesstable.Change(cmd.Context(), env, func(t *adminv1.AccessTable) error {
				_, err := findUser(t, args[0])
				t.Users = slices.DeleteFunc(t.GetUsers(), func(u *adminv1.AccessUser) bool { return u.GetName() == args[0] })
				return err
			})
			return accessChanged(env.Out, behind, err, true, "user", args[0], "deleted", "is deleted")
		},
	}
}

func userTokenCommand(env *cmdenv.Env) *cobra.Command {
	var dropOlder, dropAll bool
	cmd := &cobra.Command{
		Use: "token NAME", Short: "Create or revoke a user's access tokens",
		Long: `Create an access token, which authenticates the user without a certificate. The token is printed
once and cannot be shown again. Protect it like a password: anyone who has it can act as the user.

Pass the token to kvctl with --token-file, or to the Go client with WithAccessToken. Other gRPC
clients send "authorization: Bearer TOKEN" with each call. etcd clients pass it as the user's password.

A user can have two tokens, so that you can rotate them without downtime: create a new token,
deploy it to your applications, then revoke the old one with --drop-older.

Exit code 4 means that the user already has two tokens. After a revocation, exit code 5 means that
the change is saved but some nodes have not confirmed it; see kvctl user disable --help.`,
		Example: `  kvctl user token billing > billing.token
  kvctl --tls-ca certs/ca.crt --token-file billing.token get invoices/17`,
		Args: cmdline.Arguments("NAME"), Annotations: map[string]string{cmdline.NeedsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmdline.Exclusive(cmd, "drop-older", "drop-all"); err != nil {
				return err
			}
			if dropOlder || dropAll {
				return dropTokens(env, cmd, args[0], dropAll)
			}
			return makeToken(env, cmd, args[0])
		},
	}
	cmd.Flags().BoolVar(&dropOlder, "drop-older", false, "revoke all tokens except the newest, instead of creating one")
	cmd.Flags().BoolVar(&dropAll, "drop-all", false, "revoke all tokens, instead of creating one")
	return cmd
}

func dropTokens(env *cmdenv.Env, cmd *cobra.Command, name string, all bool) error {
	left := 0
	behind, err := accesstable.Change(cmd.Context(), env, func(t *adminv1.AccessTable) error {
		user, err := findUser(t, name)
		if err != nil {
			return err
		}
		if left = min(1, len(user.GetTokens())); all {
			left = 0
		}
		user.Tokens = user.GetTokens()[len(user.GetTokens())-left:] // the newest is the last
		return nil
	})
	return accessChanged(env.Out, behind, err, true, "user", name, "dropped", fmt.Sprintf("has %d tokens", left))
}

func makeToken(env *cmdenv.Env, cmd *cobra.Command, name string) error {
	token, sum, err := usertoken.New(rand.Reader, name)
	if err != nil {
		return err
	}
	behind, err := accesstable.Change(cmd.Context(), env, func(t *adminv1.AccessTable) error {
		user, err := findUser(t, name)
		if err != nil {
			return err
		}
		// The same command may have written it, and not have heard so.
		if slices.ContainsFunc(user.GetTokens(), func(t *adminv1.AccessToken) bool { return string(t.GetSha256()) == string(sum[:]) }) {
			return nil
		}
		if len(user.GetTokens()) >= 2 {
			return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("user %s already has two tokens", name),
				Hint: "kvctl user token " + name + " --drop-older revokes the older one"}
		}
		user.Tokens = append(user.Tokens, &adminv1.AccessToken{Sha256: sum[:], CreatedUs: uint64(time.Now().UnixMicro())})
		return nil
	})
	if err != nil {
		return err
	}
	return printAccessDone(env.Out, behind, output.Object{{"user", name}, {"token", token}}, token)
}
