package keys

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
	"github.com/ringfort/ringfort/internal/text/snapshottoken"
)

const snapshotHelp = `--snapshot reads from a snapshot that kvctl snapshot open has opened. The keys must lie within one of
its selections. Exit code 14 means that the snapshot is gone and the keys have changed since.

`

// snapshotFlag is --snapshot. Its token is empty if the flag was not given.
type snapshotFlag struct{ token string }

func (f *snapshotFlag) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.token, "snapshot", "", "read from the snapshot with this `token`, which kvctl snapshot open has printed")
	cmdline.RefuseEmpty(cmd.Flags(), "snapshot", "kvctl snapshot open prints a token; omit --snapshot to read the current data")
}

func (f snapshotFlag) given() bool { return f.token != "" }

// check refuses the flags that choose another moment or replica, or that a snapshot cannot serve.
func (f snapshotFlag) check(cmd *cobra.Command) error {
	if !f.given() {
		return nil
	}
	for _, other := range []struct{ name, allowed string }{
		{"level", "linearizable"}, {"token", ""}, {"max-age", ""}, {"from-follower", "false"}, {"nearest", "false"},
		{"piecewise", "false"}, {"position", ""}, {"order", "key"}, {"partial", "false"}, {"bytes", "false"}, {"explain", "false"},
	} {
		if flag := cmd.Flag(other.name); flag != nil && flag.Changed && flag.Value.String() != other.allowed {
			return exit.Usagef("", "--%s cannot be used with --snapshot", flag.Name)
		}
	}
	return nil
}

func (f snapshotFlag) resume(ctx context.Context, env *cmdenv.Env, c *client.Client) (*client.Snapshot, error) {
	token, err := snapshottoken.Untag(env.Flags.Database.Number, f.token)
	if err != nil {
		opened, _ := snapshottoken.Split(f.token)
		return nil, exit.Usagef(fmt.Sprintf("use --database %v", opened), "--snapshot: %v", err)
	}
	return resumeSnapshot(ctx, c, token)
}

// withOwnSnapshot gives several reads of one command the same moment.
func withOwnSnapshot(ctx context.Context, c *client.Client, selections []client.Keys, read func(*client.Snapshot) error) error {
	snapshot, err := c.Snapshot(ctx, selections...)
	if err != nil {
		return err
	}
	err = read(snapshot)
	_ = snapshot.Close() // otherwise it expires
	if errors.Is(err, client.ErrSnapshotGone) {
		return &exit.Error{Code: exit.Compacted, Err: err, Hint: keyspace.RestartHint}
	}
	return err
}

// rangeReader is a client or a snapshot.
type rangeReader interface {
	keyspace.Scanner
	List(ctx context.Context, prefix, separator string, opts ...client.ScanOption) iter.Seq2[client.Entry, error]
	Count(context.Context, client.Keys, ...client.ScanOption) (uint64, error)
}

// withReader is Env.WithStream for the snapshot, or without the flag for the current data.
func (f snapshotFlag) withReader(ctx context.Context, env *cmdenv.Env, do func(rangeReader) error) error {
	return env.WithStream(ctx, func(c *client.Client) error {
		if !f.given() {
			return do(c)
		}
		resumed, err := f.resume(ctx, env, c)
		if err != nil {
			return err
		}
		return do(resumed)
	})
}

// get prints keys of the snapshot. Their JSON is that of a scan, because no session is involved.
func (f snapshotFlag) get(ctx context.Context, env *cmdenv.Env, c *client.Client, coding output.Coding, keys []string) error {
	resumed, err := f.resume(ctx, env, c)
	if err != nil {
		return err
	}
	if len(keys) > 1 {
		return getSeveralFrom(ctx, env.Out, resumed, coding, keys)
	}
	item, err := resumed.Get(ctx, keys[0])
	if err != nil {
		return err
	}
	if env.Out.WantsJSON() {
		return env.Out.JSON(itemObject(coding, item, false))
	}
	return printValue(env.Out, coding, item.Value)
}

func getSeveralFrom(ctx context.Context, printer *output.Printer, from *client.Snapshot, coding output.Coding, keys []string) error {
	results, err := from.GetMany(ctx, keys)
	if err != nil {
		return err
	}
	out := &items{lines: newLines(printer, coding)}
	var without []string
	for i, r := range results {
		if r.Err != nil {
			without = append(without, keys[i])
		} else if err := out.item(r.Item); err != nil {
			return out.end(err)
		}
	}
	if err := out.end(nil); err != nil {
		return err
	}
	return missing("get", without)
}
