package keys

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/timeflag"
)

func historyCommand(env *cmdenv.Env) *cobra.Command {
	var encoding output.Coding
	var since string
	var yes, dryRun, force bool
	cmd := &cobra.Command{
		Use:   "history KEY",
		Short: "List the retained changes of a key, or purge those of all keys",
		Long: `List the changes of a key that the cluster still retains, oldest first, even if the key no longer
exists. Standard error says from when the list is complete. The command needs the permission to
watch the key.

Each change is a tab-separated line with the time, the type as in kvctl watch, and the value or
expiration time. A change of a Redis collection names the elements that were written or removed. If
the setting previous-values covered the key, a last column shows what it held before.

With --since, exit code 14 means that the history does not reach back that far.

kvctl history purge --yes deletes the past changes of all keys in all databases, and compacts every
etcd namespace to its current revision. It needs the operate permission. It waits until every node
has done so durably, for 5 minutes or --timeout. Otherwise it names the missing nodes and exits with
5; they apply the purge when they return.
It first waits for a continuous backup schedule to record the changes, and exits with 4 if that fails.
To list the changes of a key named "purge", pass it with --hex or --base64.`,
		Example: `  kvctl history config/main
  kvctl history config/main --since 2h -o json
  kvctl history jobs --database 1
  kvctl history purge --dry-run
  kvctl history purge --yes`,
		Args:        cmdline.Arguments("KEY"),
		Annotations: map[string]string{cmdline.Outputs: "table json ndjson raw"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if yes || dryRun {
				return purgeHistory(env, cmd, args[0], dryRun, force)
			}
			if force {
				return exit.Usagef("", "--force needs purge --yes")
			}
			if args[0] == purgeWord {
				return exit.Usagef("to list the changes of a key with that name, run kvctl history --hex 7075726765",
					"kvctl history purge needs --yes or --dry-run")
			}
			key, err := encoding.Decode("KEY", args[0])
			if err != nil {
				return err
			}
			h := &keyHistory{
				printer: env.Out, timeout: env.Timeout,
				key: client.Key(key), out: &changes{lines: newLines(env.Out, encoding)}, strict: cmdline.Given(cmd, "since"),
			}
			if h.strict {
				err = timeflag.CheckSince(since)
			}
			if err != nil {
				return err
			}
			return env.WithStream(cmd.Context(), func(c *client.Client) error {
				if h.strict {
					if h.since, err = timeflag.ResolveSince(cmd.Context(), env, since); err != nil {
						return err
					}
				}
				return h.run(cmd.Context(), c)
			})
		},
	}
	encoding.Register(cmd)
	cmd.Flags().StringVar(&since, "since", "", timeflag.SinceUsage)
	cmd.Flags().BoolVar(&yes, "yes", false, "with purge: delete the history of all keys")
	cmd.Flags().BoolVar(&force, "force", false, "with purge: accept a gap in the recording of the backup schedule; needs the grant permission")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "with purge: only explain the effects")
	return cmd
}

// keyHistory is one run of kvctl history.
type keyHistory struct {
	printer *output.Printer
	timeout time.Duration
	key     client.Keys
	out     *changes
	since   time.Time
	strict  bool // since must not move
	printed bool
}

func (h *keyHistory) run(ctx context.Context, c *client.Client) error {
	err := h.list(ctx, c)
	// The history of a busy shard shrinks between two attempts, so each starts further from its edge.
	for margin := time.Duration(0); !h.strict && !h.printed && !advice.RetainedSince(err).IsZero(); margin = 4*margin + time.Millisecond {
		h.since = advice.RetainedSince(err).Add(margin)
		err = h.list(ctx, c)
	}
	if err := h.out.end(err); err != nil {
		return explainHistory(err)
	}
	start := output.Instant(h.since)
	if h.since.IsZero() {
		start = "the cluster was created"
	}
	if h.printed {
		h.printer.Note("these are all changes since %s", start)
	} else {
		h.printer.Note("the key has not changed since %s", start)
	}
	return nil
}

// explainHistory replaces the hint for a watch that has lost its position, which would not help here.
func explainHistory(err error) error {
	if !errors.Is(err, client.ErrCompacted) || !advice.RetainedSince(err).IsZero() {
		return err
	}
	return &exit.Error{Code: exit.Compacted, Err: err,
		Hint: "try a recent time, such as --since 1m"}
}

// list prints the changes up to the shard's current version.
func (h *keyHistory) list(ctx context.Context, c *client.Client) error {
	end, err := h.currentVersion(ctx, c)
	if err != nil {
		return err
	}
	for ch, err := range c.Watch(ctx, h.key, client.Since(h.since), client.WithPreviousValues(), client.WithProgress(), collectionclient.WithPatches()) {
		if err != nil {
			return err
		}
		for _, e := range ch.Events {
			h.printed = true
			if err := h.out.dated(e, ch.Version); err != nil {
				return err
			}
		}
		if onlyVersion(ch.Token) >= end {
			break
		}
	}
	return nil
}

func (h *keyHistory) currentVersion(ctx context.Context, c *client.Client) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()
	for ch, err := range c.Watch(ctx, h.key, client.KeysOnly()) {
		return onlyVersion(ch.Token), err
	}
	return 0, ctx.Err()
}

// onlyVersion returns the position of a watch of one key.
func onlyVersion(t client.Token) uint64 {
	for _, version := range t.Versions() {
		return version
	}
	return 0
}
