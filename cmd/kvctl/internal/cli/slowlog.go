package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// maxSlowRows is the most requests that a node returns.
	maxSlowRows = 512
	// slowKeyBytes is how much of a key the table shows.
	slowKeyBytes = 64
)

func slowlogCommand(env *Env) *cobra.Command {
	var f struct {
		coding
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
shard, operation, key, operations, error and stages, the last as for kvctl put --explain). key is
null if it is hidden, and unlike in the table it is never shortened.

Exit code 5 means that the requests of a node are missing; those of the others are still printed.
Exit code 4 means that the queried node runs a version without this log.`,
		Example: "  kvctl slowlog\n  kvctl slowlog --limit 500 -o json | jq '.requests | max_by(.stages.total_us)'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.limit < 1 || f.limit > maxSlowRows {
				return usageErrorf("", "--limit: %d is not between 1 and %d", f.limit, maxSlowRows)
			}
			if err := exclusive(cmd, "hex", "base64"); err != nil {
				return err
			}
			return showSlowlog(cmd.Context(), env, f.coding, f.limit)
		},
	}
	f.coding.register(cmd)
	cmd.Flags().Uint32Var(&f.limit, "limit", 20, "maximum number of requests to show, up to 512")
	return cmd
}

func showSlowlog(ctx context.Context, env *Env, c coding, limit uint32) error {
	report, err := admin.Call(ctx, env.member(), admin.Conn.SlowRequests, &adminv1.SlowRequestsRequest{Limit: limit})
	if kverr.KindOf(err) == kverr.Format {
		return &commandError{
			code: exitConflict, err: errors.New("the queried node runs a version that keeps no log of slow requests"),
			hint: "upgrade it, or name an upgraded node with --endpoints",
		}
	}
	if err != nil {
		return err
	}
	if env.out.wantsJSON() {
		err = env.out.printJSON(slowlogJSON(c, report))
	} else {
		err = printSlowlog(env.out, c, report)
	}
	if err != nil || len(report.GetMissing()) == 0 {
		return err
	}
	return errNotIncluded("requests", report.GetMissing())
}

func printSlowlog(out *Printer, c coding, report *adminv1.SlowRequestsResponse) error {
	threshold := time.Duration(report.GetThresholdUs()) * time.Microsecond
	switch {
	case len(report.GetRequests()) > 0:
		rows := inWords(report.GetRequests(), func(r *adminv1.SlowRequest) string { return slowRow(c, r) })
		return out.table("TIME\tNODE\tSHARD\tOP\tOPS\tTOTAL\tQUEUE\tLEASE\tSYNC\tQUORUM\tAPPLY\tRESULT\tKEY", rows)
	case threshold == 0:
		return out.println("No slow requests were recorded. The queried node's log is disabled by --slow-request-threshold 0s; kvctl settings set changes that.")
	}
	return out.println(fmt.Sprintf("No requests of %v or more were recorded.", threshold))
}

func slowRow(c coding, r *adminv1.SlowRequest) string {
	t := r.GetTiming()
	return fields(time.UnixMicro(int64(r.GetUnixUs())).Format(time.DateTime), nodeLabel(r.GetNodeName(), r.GetNodeId()), r.GetShard(),
		r.GetOperation(), r.GetOperations(), waitOrDash(t.GetTotalUs()), waitOrDash(t.GetQueueUs()), waitOrDash(t.GetLeaseUs()),
		waitOrDash(t.GetSyncUs()), waitOrDash(t.GetQuorumUs()), waitOrDash(t.GetApplyUs()), cmp.Or(r.GetError(), "ok"), slowKey(c, r.GetKey()))
}

// slowKey shows a key, which any client may have chosen, safely and on one line.
func slowKey(c coding, key []byte) string {
	switch {
	case len(key) == 0:
		return "(hidden)"
	case len(key) > slowKeyBytes:
		return fmt.Sprintf("%s… (%d bytes)", c.shown(string(key[:slowKeyBytes])), len(key))
	}
	return c.shown(string(key))
}

func slowlogJSON(c coding, report *adminv1.SlowRequestsResponse) object {
	us := func(n uint64) time.Duration { return time.Duration(n) * time.Microsecond }
	requests := []object{}
	for _, r := range report.GetRequests() {
		key := member{c.name("key"), nil}
		if len(r.GetKey()) > 0 {
			key = c.field("key", string(r.GetKey()))
		}
		t := r.GetTiming()
		stages := client.Stages{
			Queue: us(t.GetQueueUs()), Lease: us(t.GetLeaseUs()), Sync: us(t.GetSyncUs()), Quorum: us(t.GetQuorumUs()), Apply: us(t.GetApplyUs()),
		}
		requests = append(requests, object{
			{"time", instant(time.UnixMicro(int64(r.GetUnixUs())))}, {"node", r.GetNodeId()}, {"node_name", r.GetNodeName()},
			{"shard", r.GetShard()}, {"operation", r.GetOperation()}, key, {"operations", r.GetOperations()},
			{"error", r.GetError()}, {"stages", stagesJSON(stages)},
		})
	}
	return object{{"threshold_us", report.GetThresholdUs()}, {"complete", len(report.GetMissing()) == 0}, {"requests", requests}}
}
