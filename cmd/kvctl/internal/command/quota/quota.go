package quota

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/internal/text/sizes"
)

// Command returns kvctl quota.
func Command(env *cmdenv.Env) *cobra.Command {
	parent := &cobra.Command{Use: "quota", SuggestFor: []string{"quotas"}, Short: "Limit how much data the keys with a prefix may hold"}
	return cmdline.Parent(parent, setCommand(env), listCommand(env), removeCommand(env))
}

// scopeFlags say which keys PREFIX stands for.
type scopeFlags struct {
	output.Coding
	database cmdline.DatabaseFlag
}

func (f *scopeFlags) register(cmd *cobra.Command) {
	f.Coding.Register(cmd)
	cmd.Flags().Var(&f.database, "database", "database `number` from 0 to 15")
}

// scope refuses an empty PREFIX without --database, because an unset shell variable would look the same.
func (f *scopeFlags) scope(text string) (prefixquota.Scope, error) {
	prefix, err := f.Decode("PREFIX", text)
	switch {
	case err != nil:
		return prefixquota.Scope{}, err
	case f.database.Number == database.All:
		return prefixquota.Scope{}, exit.Usagef("use one quota for each database", "--database: a quota belongs to one database")
	case prefix == "" && f.database.Chosen() == nil:
		return prefixquota.Scope{}, exit.Usagef("for all keys of a database, add --database with its number", "PREFIX is empty")
	}
	return prefixquota.Scope{Database: f.database.Number, Prefix: prefix}, nil
}

func setCommand(env *cmdenv.Env) *cobra.Command {
	var f scopeFlags
	var evict bool
	cmd := &cobra.Command{
		Use:        "set PREFIX SIZE",
		SuggestFor: []string{"add", "create"},
		Short:      "Set or change the quota of a prefix",
		Long: `Limit the size of the keys that start with PREFIX, as kvctl count --bytes measures it. SIZE is a number
of bytes, or has a unit such as MB or GiB. An empty PREFIX with --database limits that whole database.

Above the limit, writes that add data under PREFIX fail with exit code 12. Reads, deletes and other
prefixes continue, and writes resume when enough has been deleted. The limit is soft: the nodes notice
a change within seconds, and their estimate is usually within 1 %. If several quotas cover a key, all
apply. The command needs the permission to grant.

With --evict, the prefix is a cache. From 90 % of the limit, the cluster deletes its keys with a TTL,
those that expire soonest first, and refuses writes only if none are left. It spares the locks of the Go
client, but not those of other clients, so keep those outside PREFIX. Setting the quota again without
--evict ends eviction.

-o json prints database, prefix, limit_bytes, evict and previous_limit_bytes (null for a new quota).`,
		Example: "  kvctl quota set app/ 10GiB\n  kvctl quota set cache/ 2GiB --evict\n  kvctl quota set '' 500MB --database 3",
		Args:    cmdline.Arguments("PREFIX", "SIZE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			scope, err := f.scope(args[0])
			if err != nil {
				return err
			}
			limit, err := sizes.Parse[uint64](args[1])
			if err != nil {
				return exit.Usagef("", "SIZE: %v", err)
			}
			return set(cmd.Context(), env, f.Coding, prefixquota.Quota{Scope: scope, Limit: limit, Evict: evict})
		},
	}
	cmd.Flags().BoolVar(&evict, "evict", false, "make room by deleting the keys that expire soonest, instead of refusing writes")
	f.register(cmd)
	return cmd
}

func set(ctx context.Context, env *cmdenv.Env, coding output.Coding, q prefixquota.Quota) error {
	if err := q.Validate(); err != nil {
		return exit.Usagef("", "%v", err)
	}
	if strings.HasSuffix(q.Prefix, "*") && !coding.Hex && !coding.Base64 {
		return exit.Usagef("omit the asterisk; if the keys do contain it, pass PREFIX with --hex or --base64", "PREFIX is literal, not a pattern")
	}
	req := &adminv1.SetQuotaRequest{Quota: health.QuotaMessage(q)}
	resp, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout)), admin.SetQuota, req)
	if err != nil {
		return err
	}
	if q.Limit < 1024 {
		env.Out.Note("warning: the quota is %d bytes; for another unit, write for example 10GiB", q.Limit)
	}
	var previous any
	text := fmt.Sprintf("set a quota of %s for %s", q.Describe(), q.Scope)
	if was := resp.GetPreviousLimitBytes(); was != 0 {
		previous = was
		text += "; it was " + prefixquota.Quota{Limit: was, Evict: resp.GetPreviousEvict()}.Describe()
	}
	result := append(scopeJSON(coding, q.Scope), output.Object{{"limit_bytes", q.Limit}, {"evict", q.Evict}, {"previous_limit_bytes", previous}}...)
	return output.Applied(env.Out.Result(result, text))
}

func removeCommand(env *cmdenv.Env) *cobra.Command {
	var f scopeFlags
	cmd := &cobra.Command{
		Use:        "remove PREFIX",
		SuggestFor: []string{"delete", "unset", "rm"},
		Short:      "Remove the quota of a prefix",
		Long: `Remove the quota whose prefix is exactly PREFIX. The keys stay. The command needs the permission to grant.

-o json prints database, prefix and previous_limit_bytes. Exit code 3 means that there is no such quota.`,
		Example: "  kvctl quota remove app/",
		Args:    cmdline.Arguments("PREFIX"),
		RunE: func(cmd *cobra.Command, args []string) error {
			scope, err := f.scope(args[0])
			if err != nil {
				return err
			}
			return remove(cmd.Context(), env, f.Coding, scope)
		},
	}
	f.register(cmd)
	return cmd
}

func remove(ctx context.Context, env *cmdenv.Env, coding output.Coding, scope prefixquota.Scope) error {
	req := &adminv1.RemoveQuotaRequest{Database: uint32(scope.Database), Prefix: []byte(scope.Prefix)}
	resp, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout)), admin.Conn.RemoveQuota, req)
	if err != nil {
		return err
	}
	was := resp.GetPreviousLimitBytes()
	if was == 0 {
		return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("there is no quota for %s", scope), Hint: "kvctl quota list shows all quotas"}
	}
	result := append(scopeJSON(coding, scope), output.Member{"previous_limit_bytes", was})
	return output.Applied(env.Out.Result(result, fmt.Sprintf("removed the quota of %s for %s", humanize.IBytes(was), scope)))
}

func listCommand(env *cmdenv.Env) *cobra.Command {
	var coding output.Coding
	cmd := &cobra.Command{
		Use:        "list",
		SuggestFor: []string{"ls", "show", "get"},
		Short:      "Show all quotas with their usage",
		Long: `Show the quotas of all databases, and how much of each is used. The command reads no keys, and works
without a quorum. It needs the permission to grant. STATE is one of:

  ok                the usage is below 90 % of the limit
  nearly full       it is between that and the limit
  exceeded          writes that add data are refused
  evicts            the quota makes room when it has to, so any usage is normal
  nothing to evict  it should, but the remaining keys have no TTL, or are locks or marks of a cache
  measuring         some keys have not been counted yet, so the usage may be too low

-o json prints quotas. Each has database, prefix (or prefix_base64), limit_bytes, used_bytes,
exceeded, incomplete, evict, nothing_to_evict and evicted_keys (since the nodes started).`,
		Example: "  kvctl quota list",
		RunE:    func(cmd *cobra.Command, _ []string) error { return list(cmd.Context(), env, coding) },
	}
	coding.Register(cmd)
	return cmd
}

func list(ctx context.Context, env *cmdenv.Env, coding output.Coding) error {
	resp, err := admin.Call(ctx, env.Member(), admin.Conn.ListQuotas, &adminv1.ListQuotasRequest{})
	if err != nil {
		return err
	}
	objects := []output.Object{}
	var rows []string
	for _, u := range resp.GetQuotas() {
		q := health.QuotaOf(u.GetQuota())
		objects = append(objects, append(scopeJSON(coding, q.Scope), output.Object{
			{"limit_bytes", q.Limit}, {"used_bytes", u.GetUsedBytes()}, {"exceeded", u.GetExceeded()}, {"incomplete", u.GetIncomplete()},
			{"evict", q.Evict}, {"nothing_to_evict", u.GetNothingToEvict()}, {"evicted_keys", u.GetEvictedKeys()},
		}...))
		prefix := coding.Printable(q.Prefix)
		if q.Prefix == "" {
			prefix = strconv.Quote("")
		}
		rows = append(rows, output.Fields(prefix, q.Database, humanize.IBytes(u.GetUsedBytes()), humanize.IBytes(q.Limit),
			fmt.Sprintf("%d%%", q.Percent(u.GetUsedBytes())), health.QuotaState(u)))
	}
	if env.Out.WantsJSON() {
		return env.Out.JSON(output.Object{{"quotas", objects}})
	}
	if len(rows) == 0 {
		env.Out.Note("there are no quotas; kvctl quota set PREFIX SIZE adds one")
		return nil
	}
	return env.Out.Table("PREFIX\tDATABASE\tUSED\tLIMIT\tFULL\tSTATE", rows)
}

func scopeJSON(coding output.Coding, s prefixquota.Scope) output.Object {
	return output.Object{{"database", int(s.Database)}, coding.Field("prefix", s.Prefix)}
}
