package keys

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/timeflag"
	"github.com/ringfort/ringfort/internal/wake"
)

// slowUnregister is how long the deletion of the key may take without an explanation.
const slowUnregister = time.Second

type registerFlags struct {
	output.Coding
	ttl                 string
	ifAbsent, noRestore bool
}

func registerCommand(env *cmdenv.Env) *cobra.Command {
	var f registerFlags
	cmd := &cobra.Command{
		Use:   "register KEY VALUE",
		Short: "Keep an ephemeral key alive until interrupted",
		Long: `Write an ephemeral key, keep it alive until the command is interrupted, and then delete it. If the
command is killed or cut off, the key expires after --ttl. An outage of the cluster does not count
against the TTL. The command needs permission to read and write the key.

Standard error reports the registration, outages of the key's shard, and each time that the key had
expired or was deleted and has been written again. Once the key is registered, the command keeps
retrying during an outage. Before that, it fails like kvctl put. With --if-absent, it gives the key
up when no keep-alive has been confirmed for five sixths of --ttl, before another client can take it.

Exit code 0 means that the command was interrupted and has given up the key. With exit code 130, the
key may remain until it expires. Exit code 16 means that the key was lost: another writer replaced
it, it was given up, or, with --no-restore, it expired or was deleted. Exit code 13 means that
--if-absent was not met.`,
		Example: `  kvctl register services/api/"$HOSTNAME" 10.0.0.7:8080 --ttl 10s
  kvctl register jobs/owner "$HOSTNAME" --if-absent --no-restore`,
		Args: cmdline.Arguments("KEY", "VALUE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			key, ttl, err := f.parse(args[0])
			if err != nil {
				return err
			}
			value, err := f.Decode("VALUE", args[1])
			if err != nil {
				return err
			}
			return env.WithStream(cmd.Context(), func(c *client.Client) error {
				return register(cmd.Context(), env, c, f, key, []byte(value), ttl)
			})
		},
	}
	f.Coding.Register(cmd)
	cmd.Flags().StringVar(&f.ttl, "ttl", "10s", "expire the key this long after the last keep-alive, from 2s to 24h")
	cmd.Flags().BoolVar(&f.ifAbsent, "if-absent", false, "fail if the key exists, and exit before it can expire")
	cmd.Flags().BoolVar(&f.noRestore, "no-restore", false, "exit if the key expires or is deleted, instead of writing it again")
	cmdline.Complete(cmd, "ttl", []string{"10s", "1m"})
	return cmd
}

func (f registerFlags) parse(keyText string) (key string, ttl time.Duration, err error) {
	if ttl, err = timeflag.ParseTTL("--ttl", f.ttl); err != nil {
		return "", 0, err
	}
	if ttl < client.MinEphemeralTTL || ttl > client.MaxEphemeralTTL {
		return "", 0, exit.Usagef("", "--ttl: %s is not between %s and %s", f.ttl, client.MinEphemeralTTL, client.MaxEphemeralTTL)
	}
	key, err = f.Decode("KEY", keyText)
	return key, ttl, err
}

func register(ctx context.Context, env *cmdenv.Env, c *client.Client, f registerFlags, key string, value []byte, ttl time.Duration) error {
	restored := make(chan struct{}, 1)
	opts := []client.RegisterOption{client.OnRestore(func() { wake.Up(restored) })}
	if f.ifAbsent {
		opts = append(opts, client.Exclusive())
	}
	if f.noRestore {
		opts = append(opts, client.WithoutRestore())
	}
	writing, cancel := context.WithTimeout(ctx, env.Timeout)
	defer cancel()
	r, err := c.Register(writing, key, value, ttl, opts...)
	if err != nil {
		return advice.ConditionError(err, f.ifAbsent)
	}
	env.Out.Note("registered %s with a TTL of %s; interrupt to delete it", f.Printable(key), ttl)
	holdRegistration(ctx, env.Out, c, r, restored)
	if err := r.Err(); err != nil {
		return &exit.Error{Code: exit.Lost, Err: err, Hint: "kvctl get shows the key's current value"}
	}
	if err := unregister(context.WithoutCancel(ctx), env, r, f.Printable(key)); err != nil {
		return fmt.Errorf("the key may remain until its TTL of %s has passed: %w", ttl, err)
	}
	env.Out.Note("unregistered %s", f.Printable(key))
	return nil
}

// unregister deletes the key, and says what it is waiting for if that takes long.
func unregister(ctx context.Context, env *cmdenv.Env, r *client.Registration, shownKey string) error {
	ctx, cancel := context.WithTimeout(ctx, env.Timeout)
	defer cancel()
	closed := make(chan error, 1)
	go func() { closed <- r.Close(ctx) }()
	select {
	case err := <-closed:
		return err
	case <-time.After(slowUnregister):
		env.Out.Note("waiting up to %s for the key's shard to delete %s; interrupt again to let the key expire instead", env.Timeout, shownKey)
		return <-closed
	}
}

// holdRegistration reports what happens to a registration until it or ctx ends.
func holdRegistration(ctx context.Context, out *output.Printer, c *client.Client, r *client.Registration, restored <-chan struct{}) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	notes := make(chan string)
	watching.Go(func() {
		watchOutages(ctx, c, r.Key(), func(note string) {
			select {
			case notes <- note:
			case <-ctx.Done():
			}
		})
	})
	for {
		select {
		case note := <-notes:
			out.Note("%s", note)
		case <-restored:
			out.Note("the key had expired or was deleted, and has been registered again")
		case <-r.Done():
			return
		case <-ctx.Done():
			return
		}
	}
}

// watchOutages says when the shard of a key becomes unavailable, and when it is back.
func watchOutages(ctx context.Context, c *client.Client, key string, say func(string)) {
	m := mirror.New(c, client.Key(key))
	defer m.Close()
	down := false
	for u, err := range m.Updates(ctx) {
		switch {
		case errors.Is(err, mirror.ErrStopped):
			say(fmt.Sprintf("warning: outages are no longer reported: %v", err))
		case err != nil:
		case down && u.Stale == nil:
			down = false
			say("the key's shard is available again")
		case !down && u.Stale != nil && !errors.Is(u.Stale, client.ErrCompacted):
			down = true
			say(fmt.Sprintf("the key's shard is unavailable; retrying: %v", u.Stale))
		}
	}
}
