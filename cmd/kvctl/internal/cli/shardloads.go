package cli

import (
	"context"
	"fmt"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/kverr"
)

// addLoads measures the shards of a status. The status is still useful if that fails.
func addLoads(ctx context.Context, env *cmdenv.Env, status *health.Report) {
	if env.Out.Format == "raw" {
		return
	}
	answer, err := admin.Call(ctx, env.Member(), admin.Conn.ShardLoads, &adminv1.ShardLoadsRequest{})
	if err != nil && kverr.KindOf(err) != kverr.Format { // older nodes do not have the RPC
		env.Out.Note("warning: shard sizes and request rates are not available: %v", err)
	}
	status.AddLoads(answer.GetShards())
}

func printLoads(out *output.Printer, shards []health.Shard) error {
	var rows []string
	for _, shard := range shards {
		load := shard.Load
		if load == nil {
			continue
		}
		name, _ := shardCells(shard)
		busiest := "-"
		if load.BusiestSlot != nil {
			busiest = fmt.Sprintf("%d (%.0f%%)", *load.BusiestSlot, 100*load.BusiestShare)
		}
		rows = append(rows, output.Fields(name, humanize.IBytes(load.DataBytes), fmt.Sprintf("%.0f", load.KeysPerSecond), busiest))
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(out.Stdout)
	return out.Table("SHARD\tON DISK\tKEYS/S\tBUSIEST SLOT", rows)
}
