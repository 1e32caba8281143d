package inspect

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

const (
	// maxSlowRows is the most requests that a node returns.
	maxSlowRows = 512
	// slowKeyBytes is how much of a key the table shows.
	slowKeyBytes = 64
)

// SlowlogCommand returns kvctl slowlog.
func SlowlogCommand(env *cmdenv.Env) *cobra.Command {
	var f struct {
		output.Coding
		limit uint32
	}
	cmd := &cobra.Command{
		Use:        "slowlog",
		SuggestFor: []string{"slow", "latency"},
		Short:      "Show recent slow requests and where their time went",
		Long: `Show the most recent requests that spent at least --slow-request-threshold (default 100ms) on a
node, newest first. Each node keeps its last 512 in memory. A row stands for the reads or the writes
that one request had for one shard; OP and KEY are those of the first, and OPS counts them.

TOTAL is divided into the stages QUEUE, LEASE, SYNC, QUORUM and APPLY, which
docs/operate/monitoring.md explains. A request that failed ends in the stage in which it was stuck.
The command needs the view permission. A key that you may not read is shown as (hidden), and values
are never recorded.

-o json prints threshold_us (of the queried node), complete and requests (time, node, node_name,
shard, operation, key, database, operations, error and stages, the last as for kvctl put --explain).
key and database are null if the key is hidden, and unlike in the table it is never shortened. hold_us
is the part of QUEUE spent waiting for readers of a range, and check_us the part of QUORUM spent
comparing ranges. command is one such as hset, or empty unless the request ran on a collection.

Exit code 5 means that the requests of a node are missing; those of the others are still printed.`,
		Example: "  kvctl slowlog\n  kvctl slowlog --limit 500 -o json | jq '.requests | max_by(.stages.total_us)'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.limit < 1 || f.limit > maxSlowRows {
				return exit.Usagef("", "--limit: %d is not between 1 and %d", f.limit, maxSlowRows)
			}
			if err := cmdline.Exclusive(cmd, "hex", "base64"); err != nil {
				return err
			}
			return showSlowlog(cmd.Context(), env, f.Coding, f.limit)
		},
	}
	f.Coding.Register(cmd)
	cmd.Flags().Uint32Var(&f.limit, "limit", 20, "maximum number of requests to show, up to 512")
	return cmd
}

func showSlowlog(ctx context.Context, env *cmdenv.Env, c output.Coding, limit uint32) error {
	report, err := admin.Call(ctx, env.Member(), admin.Conn.SlowRequests, &adminv1.SlowRequestsRequest{Limit: limit})
	if err != nil {
		return err
	}
	if env.Out.WantsJSON() {
		err = env.Out.JSON(slowlogJSON(c, report))
	} else {
		err = printSlowlog(env.Out, c, report)
	}
	if err != nil || len(report.GetMissing()) == 0 {
		return err
	}
	return advice.NotIncluded("requests", report.GetMissing())
}

func printSlowlog(out *output.Printer, c output.Coding, report *adminv1.SlowRequestsResponse) error {
	threshold := time.Duration(report.GetThresholdUs()) * time.Microsecond
	switch {
	case len(report.GetRequests()) > 0:
		rows := output.Strings(report.GetRequests(), func(r *adminv1.SlowRequest) string { return slowRow(c, r) })
		return out.Table("TIME\tNODE\tSHARD\tOP\tOPS\tTOTAL\tQUEUE\tLEASE\tSYNC\tQUORUM\tAPPLY\tRESULT\tKEY", rows)
	case threshold == 0:
		return out.Println("No slow requests were recorded. The queried node's log is disabled by --slow-request-threshold 0s; kvctl settings set changes that.")
	}
	return out.Println(fmt.Sprintf("No requests of %v or more were recorded.", threshold))
}

func slowRow(c output.Coding, r *adminv1.SlowRequest) string {
	t := r.GetTiming()
	return output.Fields(time.UnixMicro(int64(r.GetUnixUs())).Format(time.DateTime), output.NodeLabel(r.GetNodeName(), r.GetNodeId()), r.GetShard(),
		cmp.Or(r.GetCommand(), r.GetOperation()), r.GetOperations(), output.WaitOrDash(t.GetTotalUs()), output.WaitOrDash(t.GetQueueUs()), output.WaitOrDash(t.GetLeaseUs()),
		output.WaitOrDash(t.GetSyncUs()), output.WaitOrDash(t.GetQuorumUs()), output.WaitOrDash(t.GetApplyUs()), cmp.Or(r.GetError(), "ok"), slowKey(c, r.GetKey()))
}

// slowKey shows a key, which any client may have chosen, safely and on one line.
func slowKey(c output.Coding, stored []byte) string {
	key, suffix := output.SplitKey(stored)
	switch {
	case len(key) == 0:
		return "(hidden)"
	case len(key) > slowKeyBytes:
		return fmt.Sprintf("%s… (%d bytes)%s", c.Printable(string(key[:slowKeyBytes])), len(key), suffix)
	}
	return c.Printable(string(key)) + suffix
}

func slowlogJSON(c output.Coding, report *adminv1.SlowRequestsResponse) output.Object {
	us := func(n uint64) time.Duration { return time.Duration(n) * time.Microsecond }
	requests := []output.Object{}
	for _, r := range report.GetRequests() {
		key, db := keyJSON(c, r.GetKey())
		t := r.GetTiming()
		stages := client.Stages{
			Queue: us(t.GetQueueUs()), Lease: us(t.GetLeaseUs()), Sync: us(t.GetSyncUs()), Quorum: us(t.GetQuorumUs()), Apply: us(t.GetApplyUs()),
		}
		requests = append(requests, output.Object{
			{"time", output.Instant(time.UnixMicro(int64(r.GetUnixUs())))}, {"node", r.GetNodeId()}, {"node_name", r.GetNodeName()},
			{"shard", r.GetShard()}, {"operation", r.GetOperation()}, key, db, {"operations", r.GetOperations()},
			{"error", r.GetError()}, {"stages", output.StagesJSON(stages)}, {"hold_us", t.GetHoldUs()}, {"check_us", t.GetCheckUs()},
			{"command", r.GetCommand()},
		})
	}
	return output.Object{{"threshold_us", report.GetThresholdUs()}, {"complete", len(report.GetMissing()) == 0}, {"requests", requests}}
}
