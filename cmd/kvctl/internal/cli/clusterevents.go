package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/events"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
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

-o json prints a list with number, time, kind, shard, node, to, detail and bytes. With --watch or
-o ndjson, each event is one line.`,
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
		found, err := eventsAfter(ctx, env, last)
		if err == nil {
			err = printEvents(env.Out, found)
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

func eventsAfter(ctx context.Context, env *cmdenv.Env, last uint64) ([]events.Event, error) {
	answer, err := admin.Call(ctx, env.SystemLeader(env.Timeout), admin.Conn.Events, &adminv1.EventsRequest{After: last})
	if err != nil || len(answer.GetEvents()) == 0 {
		return []events.Event{}, err
	}
	return events.FromProto(answer.GetEvents()), nil
}

func printEvents(out *output.Printer, list []events.Event) error {
	switch out.Format {
	case "json":
		return out.JSON(list)
	case "ndjson":
		for _, e := range list {
			if err := out.JSON(e); err != nil {
				return err
			}
		}
		return nil
	}
	for _, e := range list {
		if err := out.Println(e.Time.Local().Format(time.DateTime) + "  " + e.String()); err != nil {
			return err
		}
	}
	return nil
}
