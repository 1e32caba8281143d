package node

import (
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// compactNoteInterval is the time between two lines about the progress of a compaction.
	compactNoteInterval = 10 * time.Second
	// compactSilence is how long kvctl waits for a node's next report, which is due every second.
	compactSilence = time.Minute
)

func compactNodeCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "compact NODE",
		SuggestFor: []string{"defrag", "vacuum", "reclaim", "gc"},
		Short:      "Reclaim the disk space of deleted data on a node",
		Long: `Reclaim the disk space of deleted and overwritten data on one node, and print its disk usage before
and after. The node first applies all acknowledged deletes, and then compacts its Raft logs, its data
and its key index. Every replica has its own copy, so run the command for each node in turn.

The node keeps serving, but may rewrite all of its data. It works in small steps, so it needs little
free space. The node must be reachable from this machine.

There is no time limit unless you pass --timeout. An interrupt stops the compaction, and the space
that was reclaimed until then stays free.

-o json prints name, id, state_bytes_before, state_bytes_after, log_bytes_before, log_bytes_after,
reclaimed_bytes and warnings, which say why some space may remain in use.

Exit code 4 means that the node is already being compacted. Exit code 12
means that its disk is too full to continue.`,
		Example:           "  for node in n1 n2 n3; do kvctl node compact $node; done",
		Args:              cmdline.Arguments("NODE"),
		ValidArgsFunction: completeClusterNodes(env),
		RunE: func(cmd *cobra.Command, args []string) error {
			var node health.Node
			onNode := namedNode(env.Cluster, args[0], &node)
			if limit := env.LongTimeoutOr(cmd, 0); limit > 0 {
				onNode = onNode.Within(limit)
			}
			var result *adminv1.CompactResult
			err := onNode(cmd.Context(), func(ctx context.Context, conn admin.Conn) (err error) {
				result, err = compact(ctx, env.Out, conn)
				return err
			})
			if err != nil {
				return err
			}
			return printCompaction(env.Out, node, result)
		},
	}
}

// compact runs a compaction for as long as the node reports on it.
func compact(ctx context.Context, out *output.Printer, node adminv1.MaintenanceClient) (*adminv1.CompactResult, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(compactSilence, cancel)
	defer silence.Stop()
	stream, err := node.Compact(ctx, &adminv1.CompactRequest{})
	if err != nil {
		return nil, err
	}
	for told := time.Now(); ; {
		resp, err := stream.Recv()
		switch {
		case !silence.Reset(compactSilence):
			return nil, kverr.New(kverr.Unavailable, "the node has not responded for %v: check it, and run the command again", compactSilence)
		case err != nil || resp.GetResult() != nil:
			return resp.GetResult(), err
		case time.Since(told) >= compactNoteInterval:
			told = time.Now()
			out.Note("compacting: about %d%% done", min(99, 100*resp.GetDoneBytes()/max(1, resp.GetTotalBytes())))
		}
	}
}

func printCompaction(out *output.Printer, node health.Node, r *adminv1.CompactResult) error {
	for _, warning := range r.GetWarnings() {
		out.Note("warning: %s", warning)
	}
	before, after := r.GetStateBytesBefore()+r.GetLogBytesBefore(), r.GetStateBytesAfter()+r.GetLogBytesAfter()
	reclaimed := before - min(before, after)
	return out.Result(output.Object{
		{"name", node.Name}, {"id", node.ID},
		{"state_bytes_before", r.GetStateBytesBefore()}, {"state_bytes_after", r.GetStateBytesAfter()},
		{"log_bytes_before", r.GetLogBytesBefore()}, {"log_bytes_after", r.GetLogBytesAfter()},
		{"reclaimed_bytes", reclaimed}, {"warnings", append([]string{}, r.GetWarnings()...)},
	}, fmt.Sprintf("%s reclaimed %s: data from %s to %s, logs from %s to %s", node.Label(), humanize.IBytes(reclaimed),
		humanize.IBytes(r.GetStateBytesBefore()), humanize.IBytes(r.GetStateBytesAfter()),
		humanize.IBytes(r.GetLogBytesBefore()), humanize.IBytes(r.GetLogBytesAfter())))
}
