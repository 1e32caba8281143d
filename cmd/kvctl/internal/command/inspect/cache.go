package inspect

import (
	"context"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// maxCacheRows is the most entries of a list that a node returns.
const maxCacheRows = 1000

// CacheCommand returns kvctl cache.
func CacheCommand(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	cmd := &cobra.Command{
		Use:        "cache",
		SuggestFor: []string{"lease", "leases"},
		Short:      "Show cache leases, their holders, and who delays writers",
		Long: `Show the leases under which clients serve linearizable reads from their caches. A write must first
revoke the leases on its key, so a holder that does not respond delays writers. A holder is one
client's connection to one node. There are up to four tables:

  Prefixes   The leased key prefixes. KEYS counts a key once per holder, and <= marks an upper
             bound. GRACE is how much longer writes wait for the leases of an earlier leader.
  Holders    The current holders, most harmful first. WAITING is the age of a revocation that
             the holder has not acknowledged yet.
  Delays     The holders that took more than 250 ms to acknowledge in the last hour, longest total
             first. EXPIRED counts the times that they never did. A node keeps its last 32 delays.
  Nodes      The memory for leases, the writes that are waiting now, and how often and how long
             writes have waited since the node started.

-o json prints enabled, complete, truncated, prefixes (prefix, shards, holders, keys,
keys_is_upper_bound, grace_us), holders (shards, keys, revocations, slowest_ack_us, waiting_us),
delays (count, expired, total_us, longest_us, age_us) and nodes (name, error, holders, memory_bytes,
memory_limit_bytes, waiting_writes, blocked_writes, blocked_us). Holders and delays also have
client, user, address and node.

Exit code 5 means that a node did not respond; the leases of the others are still printed.`,
		Example: "  kvctl cache\n  kvctl cache --limit 1000 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 1 || limit > maxCacheRows {
				return exit.Usagef("", "--limit: %d is not between 1 and %d", limit, maxCacheRows)
			}
			return showCache(cmd.Context(), env, limit)
		},
	}
	cmd.Flags().Uint32Var(&limit, "limit", 20, "maximum number of prefixes, holders and delays to show, up to 1000")
	return cmd
}

func showCache(ctx context.Context, env *cmdenv.Env, limit uint32) error {
	report, err := admin.Call(ctx, env.Member(), admin.Conn.CacheLeases, &adminv1.CacheLeasesRequest{Limit: limit})
	if err != nil {
		return err
	}
	var missing []*adminv1.MissingNode
	for _, n := range report.GetNodes() {
		if n.GetError() != "" {
			missing = append(missing, &adminv1.MissingNode{Name: n.GetName(), Reason: n.GetError()})
		}
	}
	if env.Out.WantsJSON() {
		err = env.Out.JSON(cacheJSON(report, missing == nil))
	} else {
		err = printCache(env.Out, report, missing == nil)
	}
	if err != nil || missing == nil {
		return err
	}
	return advice.NotIncluded("leases", missing)
}
