package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/accesstable"
	"github.com/ringfort/ringfort/internal/database"
)

// RoleCommand returns kvctl role.
func RoleCommand(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{Use: "role", Short: "Manage roles, which grant permissions on keys and on the cluster"},
		roleListCommand(env), roleSetCommand(env), roleDeleteCommand(env))
}

// rightsByName are those of --may.
var rightsByName = map[string]adminv1.AccessRight{
	"view": adminv1.AccessRight_ACCESS_RIGHT_VIEW, "operate": adminv1.AccessRight_ACCESS_RIGHT_OPERATE,
	"backup": adminv1.AccessRight_ACCESS_RIGHT_BACKUP, "grant": adminv1.AccessRight_ACCESS_RIGHT_GRANT,
	"lease": adminv1.AccessRight_ACCESS_RIGHT_LEASE,
}

// roleFlags are what a role allows.
type roleFlags struct {
	read, write, may  []string
	databases         []string
	readAll, writeAll bool
}

func (f *roleFlags) role(name string) (*adminv1.AccessRole, error) {
	role := &adminv1.AccessRole{Name: name}
	rule := func(prefix string) *adminv1.AccessRule {
		for _, r := range role.GetRules() {
			if string(r.GetPrefix()) == prefix {
				return r
			}
		}
		r := &adminv1.AccessRule{Prefix: []byte(prefix)}
		role.Rules = append(role.Rules, r)
		return r
	}
	if slices.Contains(slices.Concat(f.read, f.write), "") { // a variable that is not set
		return nil, exit.Usagef("use --read-all or --write-all to grant access to all keys", "a prefix is empty")
	}
	if f.readAll {
		rule("").Read = true
	}
	if f.writeAll {
		rule("").Write = true
	}
	for _, prefix := range f.read {
		rule(prefix).Read = true
	}
	for _, prefix := range f.write {
		rule(prefix).Write = true
	}
	for _, word := range f.may {
		right, known := rightsByName[word]
		if !known {
			return nil, exit.Usagef("", "--may: %q is not one of view, operate, backup, grant, lease", word)
		}
		role.Rights = append(role.Rights, right)
	}
	return role, f.placeRules(role)
}

// etcdKeys is the word of --databases for the keys in a user's etcd namespace.
const etcdKeys = "etcd"

func databaseName(rules *adminv1.DatabaseRules) string {
	if rules.GetDatabase() == uint32(database.Namespaces) {
		return etcdKeys
	}
	return fmt.Sprint(rules.GetDatabase())
}

// placeRules moves the rules of a role from database 0 to those of --databases.
func (f *roleFlags) placeRules(role *adminv1.AccessRole) error {
	if len(f.databases) == 0 { // a variable that is not set
		return exit.Usagef("omit --databases for database 0", "--databases is empty")
	}
	named := make(map[database.Number]bool)
	for _, text := range f.databases {
		db, err := database.Namespaces, error(nil)
		if text != etcdKeys {
			db, err = database.Parse(text)
		}
		if err != nil {
			return exit.Usagef("", "--databases: %v", err)
		}
		named[db] = true
	}
	rules := role.Rules
	role.Rules = nil
	for db := range database.Namespaces + 1 {
		switch {
		case len(rules) == 0 || !named[db] && (!named[database.All] || db == database.Namespaces):
		case db == 0:
			role.Rules = rules
		default:
			role.Databases = append(role.Databases, &adminv1.DatabaseRules{Database: uint32(db), Rules: rules})
		}
	}
	return nil
}

func roleSetCommand(env *cmdenv.Env) *cobra.Command {
	var f roleFlags
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Create a role or replace its permissions",
		Long: `Create a role or replace its permissions. The role gets exactly the permissions in the flags, and
the change applies to every user who has the role.

  --read PREFIX    get, count, scan and watch keys with this prefix; a single prefix must cover
                   the whole range of a scan
  --write PREFIX   put and del; conditions, --prev, add and expire also require --read
  --databases N,…  the databases in which the role may read and write, or all; the default is 0
  --databases etcd the keys in each user's own etcd namespace, which all does not include
  --may view       view the state of the cluster
  --may operate    view, and also transfer leadership, move replicas, upgrade and so on
  --may backup     read all data for a backup
  --may grant      manage users and roles, which is equivalent to having all permissions
  --may lease      hold cache leases on readable prefixes, which can delay their writers

If the role already existed, exit code 5 means that the change is saved but some nodes have not
confirmed it; see kvctl user disable --help.`,
		Example: `  kvctl role set invoices --read invoices/ --write invoices/ --read customers/
  kvctl role set frontends --read config/ --may lease
  kvctl role set cache --databases 1 --read-all --write-all
  kvctl role set tenant --databases etcd --read-all --write-all
  kvctl role set admins --may operate`,
		Args: cmdline.Arguments("NAME"), Annotations: map[string]string{cmdline.NeedsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			role, err := f.role(args[0])
			if err != nil {
				return err
			}
			warnLiteralPrefixes(env.Out, "--read", f.read)
			warnLiteralPrefixes(env.Out, "--write", f.write)
			changed := false
			behind, err := accesstable.Change(cmd.Context(), env, func(t *adminv1.AccessTable) error {
				i := slices.IndexFunc(t.GetRoles(), func(r *adminv1.AccessRole) bool { return r.GetName() == role.GetName() })
				if changed = i >= 0; !changed {
					t.Roles = append(t.Roles, role)
					return nil
				}
				t.Roles[i] = role
				return nil
			})
			// A changed role may allow less than before.
			return accessChanged(env.Out, behind, err, changed, "role", role.GetName(), "set", "allows: "+allowed(role))
		},
	}
	cmd.Flags().StringArrayVar(&f.read, "read", nil, "allow reading keys with this prefix; may be repeated")
	cmd.Flags().StringArrayVar(&f.write, "write", nil, "allow writing keys with this prefix; may be repeated")
	cmd.Flags().BoolVar(&f.readAll, "read-all", false, "allow reading all keys")
	cmd.Flags().BoolVar(&f.writeAll, "write-all", false, "allow writing all keys")
	cmd.Flags().StringSliceVar(&f.databases, "databases", []string{"0"}, "databases to which the permissions on keys apply: numbers from 0 to 15, all, or etcd")
	cmd.Flags().StringSliceVar(&f.may, "may", nil, "cluster permissions: any of view, operate, backup, grant and lease")
	cmdline.Complete(cmd, "may", []string{"view", "operate", "backup", "grant", "lease"})
	return cmd
}

// allowed is what a role allows, in the words of role set.
func allowed(role *adminv1.AccessRole) string {
	parts := allowedKeys(role.GetRules())
	var others []string
	databases := make(map[string][]string)
	for _, d := range role.GetDatabases() {
		for _, part := range allowedKeys(d.GetRules()) {
			if databases[part] == nil {
				others = append(others, part)
			}
			databases[part] = append(databases[part], databaseName(d))
		}
	}
	for _, part := range others {
		parts = append(parts, part+" in database "+strings.Join(databases[part], ","))
	}
	if parts = append(parts, rightNames(role)...); len(parts) == 0 {
		return "nothing"
	}
	return strings.Join(parts, ", ")
}

func allowedKeys(rules []*adminv1.AccessRule) (parts []string) {
	for _, rule := range rules {
		var verbs []string
		if rule.GetRead() {
			verbs = append(verbs, "read")
		}
		if rule.GetWrite() {
			verbs = append(verbs, "write")
		}
		prefix := output.Coding{}.Printable(string(rule.GetPrefix()))
		if prefix == "" {
			prefix = "all keys"
		}
		parts = append(parts, strings.Join(verbs, "+")+" "+prefix)
	}
	return parts
}

func rulesJSON(rules []*adminv1.AccessRule) []output.Object {
	list := []output.Object{}
	for _, r := range rules {
		list = append(list, output.Object{output.Coding{}.Field("prefix", string(r.GetPrefix())), {"read", r.GetRead()}, {"write", r.GetWrite()}})
	}
	return list
}

func roleJSON(role *adminv1.AccessRole) output.Object {
	o := output.Object{{"name", role.GetName()}, {"rules", rulesJSON(role.GetRules())}, {"may", rightNames(role)}}
	var others []output.Object
	for _, d := range role.GetDatabases() {
		others = append(others, output.Object{{"database", d.GetDatabase()}, {"rules", rulesJSON(d.GetRules())}})
	}
	if len(others) > 0 {
		o = append(o, output.Member{"databases", others})
	}
	return o
}

func rightNames(role *adminv1.AccessRole) []string {
	names := []string{}
	for _, right := range role.GetRights() {
		names = append(names, strings.ToLower(strings.TrimPrefix(right.String(), "ACCESS_RIGHT_")))
	}
	return names
}

func roleListCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List roles and their permissions",
		Long: `List roles and their permissions.

-o json prints a list with name, rules (prefix, read, write) and may. These rules are for
database 0. A role with rules for others also has databases, a list with database and rules.
The database 16 stands for etcd.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			held, err := accesstable.Get(cmd.Context(), env)
			if err != nil {
				return err
			}
			roles := []output.Object{}
			var rows []string
			for _, role := range held.GetTable().GetRoles() {
				roles = append(roles, roleJSON(role))
				rows = append(rows, role.GetName()+"\t"+allowed(role))
			}
			if env.Out.WantsJSON() {
				return env.Out.JSON(roles)
			}
			return env.Out.Table("NAME\tALLOWS", rows)
		},
	}
}

func roleDeleteCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a role and revoke it from all users",
		Long: `Delete a role and revoke it from all users. Exit code 5 means that the change is saved but some
nodes have not confirmed it; see kvctl user disable --help.`,
		Args: cmdline.Arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			behind, err := accesstable.Change(cmd.Context(), env, func(t *adminv1.AccessTable) error {
				before := len(t.GetRoles())
				t.Roles = slices.DeleteFunc(t.GetRoles(), func(r *adminv1.AccessRole) bool { return r.GetName() == args[0] })
				if len(t.GetRoles()) == before {
					return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("role %s does not exist", args[0]), Hint: "kvctl role list shows all roles"}
				}
				for _, u := range t.GetUsers() {
					u.Roles = slices.DeleteFunc(u.GetRoles(), func(role string) bool { return role == args[0] })
				}
				return nil
			})
			return accessChanged(env.Out, behind, err, true, "role", args[0], "deleted", "is deleted")
		},
	}
}

// warnLiteralPrefixes warns about the prefixes of a role that look like a list or a pattern.
// They are valid, because keys may contain any byte.
func warnLiteralPrefixes(out *output.Printer, flag string, prefixes []string) {
	for _, prefix := range prefixes {
		switch before, _, wildcard := strings.Cut(prefix, "*"); {
		case strings.ContainsAny(prefix, ", "):
			out.Note("warning: %s %q is one literal prefix; repeat %[1]s to give several", flag, prefix)
		case wildcard && before == "":
			out.Note("warning: %s %q is a literal prefix, not a pattern; use %[1]s-all for all keys", flag, prefix)
		case wildcard:
			out.Note("warning: %s %q is a literal prefix, not a pattern; did you mean %q?", flag, prefix, before)
		}
	}
}
