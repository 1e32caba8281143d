package keys

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/clock"
)

// purgeWord is an ordinary key unless --yes or --dry-run is given, because released scripts may read it.
const purgeWord = "purge"

const (
	purgeTimeout = 5 * time.Minute
	purgePoll    = 500 * time.Millisecond
)

var (
	purgeCosts = []string{
		"Watches that keep up continue. Those that are behind or disconnected, and have missed a change, must read their keys again.",
		"Every etcd namespace is compacted to its current revision, so its clients can no longer read or watch from an earlier one.",
		"Listings that are in progress may have to start again.",
		"Unless it is forced, a purge waits for the backup recording of a schedule. Any other one that is behind or stopped has a gap until the next backup.",
	}
	purgeCopies = []string{
		"backups, recorded changes and exports",
		"standby clusters, until you repeat the purge on each",
		"Raft logs, until later writes displace them, and tables, until kvctl node compact; no port reads these",
		"stored replies, for a client that retries its own request",
		"mirrors, client caches, disk images and the disks of removed nodes",
	}
)

func purgeHistory(env *cmdenv.Env, cmd *cobra.Command, word string, dryRun, force bool) error {
	if word != purgeWord || cmdline.Given(cmd, "since") || cmdline.Given(cmd, "database") {
		return exit.Usagef("kvctl history purge --dry-run explains the effects", "a purge deletes the history of all keys, times and databases, and cannot be limited")
	}
	if err := cmdline.Exclusive(cmd, "yes", "dry-run"); err != nil {
		return err
	}
	if dryRun {
		return printPurge(env.Out, "With --yes, this deletes all past changes of all keys in all databases and etcd namespaces. Current values stay.", output.Object{{"dry_run", true}}, nil)
	}
	purge, err := admin.Call(cmd.Context(), env.SystemLeader(env.TimeoutOr(purgeTimeout)), admin.Conn.PurgeHistory, &adminv1.PurgeHistoryRequest{Force: force})
	if err != nil {
		return err
	}
	if force {
		env.Out.Note("warning: if the backup recording was behind, it now has a gap, and its standbys need kvctl standby reload after the next backup")
	}
	status, pending := awaitPurge(cmd.Context(), env, purge)
	before := output.Instant(time.UnixMicro(int64(purge.GetTimeUs())))
	summary := fmt.Sprintf("The purge is complete: no node returns a change from before %s.", before)
	if pending != nil {
		summary = fmt.Sprintf("The purge of the changes before %s is recorded, but not complete.", before)
	}
	err = printPurge(env.Out, summary, output.Object{{"complete", pending == nil}, {"before", before}, output.MissingNodesJSON(status.GetPending())}, status.GetNodesWithCopies())
	if pending != nil {
		return &exit.Error{Code: exit.Unavailable, Err: fmt.Errorf("the purge is not complete: %w", pending),
			Hint: "the purge stays recorded; resolve the cause above, and repeat the command to confirm it (docs/operate/security.md#purge-deleted-values)"}
	}
	return output.Applied(err)
}

// awaitPurge returns the last status, and what the purge still waits for at the timeout.
func awaitPurge(ctx context.Context, env *cmdenv.Env, purge *adminv1.PurgeHistoryResponse) (last *adminv1.PurgeStatusResponse, pending error) {
	if shards := purge.GetUnavailableShards(); len(shards) > 0 {
		return nil, fmt.Errorf("the shards %v are unavailable", shards)
	}
	ctx, cancel := context.WithTimeout(ctx, env.TimeoutOr(purgeTimeout))
	defer cancel()
	told := make(map[string]bool)
	for {
		status, err := admin.Call(ctx, env.Cluster.Member(), admin.Conn.PurgeStatus, &adminv1.PurgeStatusRequest{MapEpoch: purge.GetMapEpoch()})
		var reasons []string
		for _, n := range status.GetPending() {
			reason := output.NodeLabel(n.GetName(), n.GetNodeId()) + ": " + n.GetReason()
			if !told[n.GetNodeId()] {
				env.Out.Note("waiting for %s", reason)
			}
			reasons, told[n.GetNodeId()] = append(reasons, reason), true
		}
		switch {
		case err == nil && len(reasons) == 0:
			return status, nil
		case err == nil:
			last, pending = status, fmt.Errorf("waiting for %s", strings.Join(reasons, "; "))
		case last == nil:
			pending = err
		}
		if clock.Sleep(ctx, purgePoll) != nil {
			return last, pending
		}
	}
}

func printPurge(out *output.Printer, summary string, result output.Object, nodesWithCopies []string) error {
	copies := purgeCopies
	if len(nodesWithCopies) > 0 {
		copies = append([]string{"quarantined or set-aside replicas on " + strings.Join(nodesWithCopies, ", ")}, copies...)
	}
	if out.WantsJSON() {
		return out.JSON(append(result, output.Member{"costs", purgeCosts}, output.Member{"copies", copies}))
	}
	_, err := fmt.Fprintf(out.Stdout, "%s\n%s\nDeleted values may remain in:\n  %s\n", summary, strings.Join(purgeCosts, "\n"), strings.Join(copies, "\n  "))
	return err
}
