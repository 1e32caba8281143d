package cluster

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/tables"
	"github.com/ringfort/ringfort/internal/clock"
)

// eventsPause is how often --watch looks for newer events.
const eventsPause = time.Second

func clusterEventsCommand(env *cmdenv.Env) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:        "events",
		SuggestFor: []string{"log", "history"},
		Short:      "Show recent node and replica events",
		Long: `Show the cluster's recent events, oldest first: replica moves, failed moves, and nodes that were
unreachable, restarted, drained, declared dead or removed. The cluster retains about 500 events.

-o json prints a list with number, time, kind, shard, node, to, detail and bytes. With --watch,
each event is one line.`,
		Example: "  kvctl cluster events --watch",
		RunE:    func(cmd *cobra.Command, _ []string) error { return clusterEvents(cmd.Context(), env, watch) },
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "keep printing new events")
	return cmd
}

func clusterEvents(ctx context.Context, env *cmdenv.Env, watch bool) error {
	if watch && env.Out.Format == "json" {
		env.Out.Format = "ndjson"
	}
	for last := uint64(0); ; {
		found, err := clusterops.EventsAfter(ctx, env, last)
		if err == nil {
			err = tables.PrintEvents(env.Out, found)
		}
		if err != nil || !watch {
			return err
		}
		if len(found) > 0 {
			last = found[len(found)-1].Number
		}
		if clock.Sleep(ctx, eventsPause) != nil {
			return nil
		}
	}
}
