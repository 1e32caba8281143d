package inspect

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// maxTopRows is the most hot keys and hot slots that a node returns.
	maxTopRows = 200
	// topPause is the time between two refreshes.
	topPause = 2 * time.Second
)

// TopCommand returns kvctl top.
func TopCommand(env *cmdenv.Env) *cobra.Command {
	var (
		f     output.Coding
		limit int
		once  bool
	)
	cmd := &cobra.Command{
		Use:        "top",
		SuggestFor: []string{"hotkeys", "hot", "traffic"},
		Short:      "Show the hot keys and slots, and the load on shards and nodes",
		Long: `Show the hot keys and slots, and the keys that each shard and node reads and writes per second,
averaged over the last 10 seconds. The rates of keys and slots are estimated from a sample, and
only those that stand out are listed. The command needs the view permission, and shows the name of
a key only if you may read that key.

On a terminal the view refreshes every few seconds until you press Ctrl-C. With --once, with -o
json or in a pipe, the command prints one report.

-o json prints window_s, complete, keys (key, database, slot, shard), slots (slot, shard), shards
(id, data_bytes, leader), nodes (name, id) and missing (name, id, reason). The entries of the first
four lists also have reads_per_second and writes_per_second. key and database are null if you may
not read the key, and data_bytes and leader are null if they are unknown. All shards and nodes are
listed, whatever --limit says.

Exit code 5 means that a node did not report; the load on the others is still printed.`,
		Example: "  kvctl top\n  kvctl top --once --limit 50\n  kvctl top -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 1 || limit > maxTopRows {
				return exit.Usagef("", "--limit: %d is not between 1 and %d", limit, maxTopRows)
			}
			if _, err := f.Decode("", ""); err != nil { // It rejects --hex together with --base64.
				return err
			}
			ask := func() (*topReport, error) { return askTop(cmd.Context(), env, f, limit) }
			report, err := ask()
			switch {
			case err != nil:
				return err
			case once || env.Out.WantsJSON() || !output.IsTerminal(env.Out.Stdout):
				return printTop(env.Out, report, limit)
			}
			return refreshTop(cmd.Context(), output.Direct(env.Out.Stdout), env.Out.TerminalHeight, report, limit, ask)
		},
	}
	f.Register(cmd)
	cmd.Flags().IntVar(&limit, "limit", 10, "maximum number of rows in each table, up to 200")
	cmd.Flags().BoolVar(&once, "once", false, "print one report, even on a terminal")
	return cmd
}

func askTop(ctx context.Context, env *cmdenv.Env, c output.Coding, limit int) (*topReport, error) {
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return nil, err
	}
	if status.ClusterID == "" {
		return nil, kverr.NotInitialized
	}
	ctx, cancel := context.WithTimeout(ctx, env.Timeout)
	defer cancel()
	traffic, err := admin.Call(ctx, env.Cluster.Member(), admin.Conn.Traffic, &adminv1.TrafficRequest{Limit: uint32(limit)})
	if err != nil {
		return nil, err
	}
	loads, _ := admin.Call(ctx, env.Cluster.Member(), admin.Conn.ShardLoads, &adminv1.ShardLoadsRequest{}) // Unknown sizes are shown as such.
	status.AddLoads(loads.GetShards())
	return newTopReport(status, traffic, c), nil
}

func printTop(out *output.Printer, r *topReport, limit int) (err error) {
	if out.WantsJSON() {
		err = out.JSON(r.json())
	} else {
		_, err = io.WriteString(out.Stdout, r.text(limit))
	}
	if err != nil || r.missing() == nil {
		return err
	}
	return &exit.Error{Code: exit.Unavailable, Err: r.missing(), Hint: "kvctl cluster status shows the state and version of each node"}
}

// Control sequences of the terminal.
const (
	clearScreen = "\x1b[2J"
	cursorHome  = "\x1b[H"
	clearLine   = "\x1b[2K"
	clearBelow  = "\x1b[J"
	wrapOff     = "\x1b[?7l"
	wrapOn      = "\x1b[?7h"
)

// refreshTop redraws the report until ctx ends. If a refresh fails, the last report stays with a warning.
// Each frame leaves the terminal in its normal mode, so there is nothing to restore on exit.
func refreshTop(ctx context.Context, w io.Writer, height func() int, r *topReport, limit int, ask func() (*topReport, error)) error {
	frame := bytes.NewBufferString(clearScreen)
	for problem := r.missing(); ; frame.Reset() {
		frame.WriteString(cursorHome + wrapOff)
		for _, line := range fitTop(r, problem, limit, height()-1) { // The cursor takes the last line.
			frame.WriteString(clearLine + output.Escape(line) + "\n")
		}
		frame.WriteString(clearBelow + wrapOn)
		if _, err := frame.WriteTo(w); err != nil {
			return err
		}
		if clock.Sleep(ctx, topPause) != nil {
			return nil
		}
		switch next, err := ask(); {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			problem = fmt.Errorf("these figures are out of date: %w", err)
		default:
			r, problem = next, next.missing()
		}
	}
}

// fitTop returns the lines of a frame, with as many rows in each table as the height allows.
func fitTop(r *topReport, problem error, limit, height int) []string {
	var warning string
	if problem != nil {
		warning = "warning: " + output.Coding{}.Printable(output.OneLine("", problem.Error())) + "\n"
	}
	for limit = max(1, min(limit, height)); ; limit-- {
		lines := strings.Split(strings.TrimSuffix(warning+r.text(limit), "\n"), "\n")
		if len(lines) <= height || limit == 1 {
			return lines[:min(len(lines), height)]
		}
	}
}
