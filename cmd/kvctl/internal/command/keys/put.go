package keys

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/textinput"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/timeflag"
)

// maxStdin bounds a value read from standard input, in bytes: more than any
// cluster can be configured to take.
const maxStdin = 64 << 20

type putFlags struct {
	output.Coding
	conditionFlags
	ttl                    string
	keepTTL, wantsPrevious bool
	allowEmpty             bool
	explain                explainFlag
}

func putCommand(env *cmdenv.Env) *cobra.Command {
	var f putFlags
	cmd := &cobra.Command{
		Use:        "put KEY VALUE",
		SuggestFor: []string{"set", "write"},
		Short:      "Write the value of a key",
		Long: `Write the value of a key. A put removes the key's TTL unless --ttl or --keep-ttl is given.

If VALUE is -, the value is read from standard input byte for byte, and --hex and --base64 do not
apply to it. Empty input is rejected with exit code 2 unless --allow-empty is given.

The command prints OK. With --prev it prints the previous value and a newline instead, or nothing if
the key did not exist. -o json prints key, version and a token for kvctl get --token. -o raw prints
only the value that --prev requests.

The write is retried until it is acknowledged or --timeout expires, and it takes effect at most
once. Exit code 7 means that it may have been applied, or may still be. Exit code 13 means that a
condition failed; nothing was changed, and the error reports the key's current version.

` + explainHelp,
		Example: `  kvctl put hello world
  kvctl put photo - < photo.jpg
  kvctl put lock "$HOSTNAME" --if-absent --ttl 30s     # take a lock
  kvctl put counter 8 --if-version 1764518399000123    # compare and set
  kvctl put hello world --explain
  kvctl put --hex 00ff 0a0b
  kvctl put -- -key -value`,
		Args:        cmdline.Arguments("KEY", "VALUE"),
		Annotations: map[string]string{cmdline.Outputs: cmdline.ObjectOutputs},
		RunE: func(cmd *cobra.Command, args []string) error {
			key, opts, err := f.parse(cmd, args[0])
			if err != nil {
				return err
			}
			value, err := valueOf(cmd.Context(), env, f.Coding, args[1])
			if err != nil {
				return err
			}
			if args[1] == "-" && len(value) == 0 && !f.allowEmpty {
				// The command before the pipe has failed, or nobody has connected an input.
				return exit.Usagef(`pass --allow-empty to accept empty input, or write an empty value with kvctl put KEY ""`,
					"standard input is empty; nothing was written")
			}
			return env.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				session := client.NewSession()
				result, err := c.Put(ctx, key, value, append(opts, client.WithSession(session))...)
				explained := explain(env.Out, &f.explain, true, err)
				if err != nil {
					return advice.ConditionError(err, f.conditionFlags.any())
				}
				noteFile(env, args[0], args[1])
				return output.Applied(printWritten(env.Out, f.Coding, written{key: key, version: result.Version, session: session,
					wantsPrevious: f.wantsPrevious, previous: result.Previous, previousLost: result.PreviousLost, extra: explained}))
			})
		},
	}
	f.Coding.Register(cmd)
	f.conditionFlags.register(cmd)
	f.explain.register(cmd)
	cmd.Flags().StringVar(&f.ttl, "ttl", "", "expire the key after this duration, such as 90s, 1h30m or 7d; a bare number means seconds")
	cmd.Flags().BoolVar(&f.keepTTL, "keep-ttl", false, "preserve the key's expiration time")
	cmd.Flags().BoolVar(&f.allowEmpty, "allow-empty", false, "if VALUE is -, accept empty standard input")
	cmd.Flags().BoolVar(&f.wantsPrevious, "prev", false, "print the previous value")
	cmdline.Complete(cmd, "ttl", []string{"30s", "5m", "24h"})
	return cmd
}

// noteFile is for those who know @ from other programs, where it is a file's content.
func noteFile(env *cmdenv.Env, key, value string) {
	name, isMarked := strings.CutPrefix(value, "@")
	if !isMarked || name == "" {
		return
	}
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
		env.Out.Note("stored the literal text %q; to store the file's contents, run: kvctl put%s %s - < %s", value, databaseArgument(env), output.ShellQuote(key), output.ShellQuote(name))
	}
}

func (f *putFlags) parse(cmd *cobra.Command, keyText string) (key string, opts []client.WriteOption, err error) {
	if key, err = f.Decode("KEY", keyText); err != nil {
		return "", nil, err
	}
	if opts, err = f.conditionFlags.options(cmd); err != nil {
		return "", nil, err
	}
	if err := cmdline.Exclusive(cmd, "ttl", "keep-ttl"); err != nil {
		return "", nil, err
	}
	if cmdline.Given(cmd, "ttl") {
		ttl, err := timeflag.ParseTTL("--ttl", f.ttl)
		if err != nil {
			return "", nil, err
		}
		opts = append(opts, client.WithTTL(ttl))
	}
	if f.keepTTL {
		opts = append(opts, client.KeepTTL())
	}
	if f.wantsPrevious {
		opts = append(opts, client.WithPrevious())
	}
	if f.explain.wanted {
		opts = append(opts, client.Explain(&f.explain.found))
	}
	return key, opts, nil
}

// valueOf reads the VALUE of an argument, or of standard input for "-".
func valueOf(ctx context.Context, env *cmdenv.Env, c output.Coding, text string) ([]byte, error) {
	if text == "-" {
		return readValue(ctx, env)
	}
	value, err := c.Decode("VALUE", text)
	return []byte(value), err
}

func readValue(ctx context.Context, env *cmdenv.Env) ([]byte, error) {
	env.Out.Prompt(env.Stdin, "the value (its last newline is stored too)")
	value, err := io.ReadAll(io.LimitReader(textinput.Interruptible(ctx, env.Stdin), maxStdin+1))
	if err != nil {
		return nil, fmt.Errorf("read standard input: %w", err)
	}
	if len(value) > maxStdin {
		return nil, exit.Usagef("", "standard input is larger than %d MiB", maxStdin>>20)
	}
	return value, nil
}

// written is what put and del print.
type written struct {
	key           string
	version       uint64
	session       *client.Session
	wantsPrevious bool
	previous      *client.Item
	previousLost  bool
	extra         output.Object // appears only in JSON
}

func printWritten(out *output.Printer, c output.Coding, w written) error {
	if w.wantsPrevious && w.previousLost {
		out.Note("the previous value is unavailable: an earlier attempt applied the write, and the value was too large to keep for retries")
	}
	if out.WantsJSON() {
		o := output.Object{c.Field("key", w.key), {"version", w.version}}
		if w.wantsPrevious {
			o = append(o, output.Member{"previous", previousObject(c, w.previous)})
		}
		if w.previousLost {
			o = append(o, output.Member{"previous_lost", true})
		}
		o = append(o, output.Member{"token", w.session.Token().String()})
		return out.JSON(append(o, w.extra...))
	}
	switch {
	case w.wantsPrevious && w.previous != nil:
		return printValue(out, c, w.previous.Value)
	case w.wantsPrevious && !w.previousLost:
		out.Note("the key had no previous value")
		return nil
	case w.wantsPrevious, out.Format == "raw":
		return nil
	}
	return out.Println("OK")
}

// previousObject is null if there was nothing.
func previousObject(c output.Coding, item *client.Item) any {
	if item == nil {
		return nil
	}
	return output.Object{c.Field("value", string(item.Value)), {"version", item.Version}}
}

// printValue prints a value alone, with a newline unless it is raw.
func printValue(out *output.Printer, c output.Coding, value []byte) error {
	text := c.Encode(string(value))
	if out.Format != "raw" {
		text += "\n"
	}
	_, err := io.WriteString(out.Stdout, text)
	return err
}

// databaseArgument is what a suggested command needs in order to use the same database.
func databaseArgument(env *cmdenv.Env) string {
	if env.Flags.Database.Number == 0 {
		return ""
	}
	return " --database " + env.Flags.Database.String()
}
