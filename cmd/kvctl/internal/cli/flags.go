package cli

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/kvjson"
)

// conditionFlags are what a write asks of the key as it is.
type conditionFlags struct {
	absent, present bool
	version         uint64
}

func (f *conditionFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.absent, "if-absent", false, "apply only if the key does not exist")
	cmd.Flags().BoolVar(&f.present, "if-present", false, "apply only if the key exists")
	cmd.Flags().Uint64Var(&f.version, "if-version", 0, "apply only if the key exists and has this version")
}

func (f *conditionFlags) any() bool { return f.absent || f.present || f.version != 0 }

func (f *conditionFlags) options(cmd *cobra.Command) ([]client.WriteOption, error) {
	if err := cmdline.Exclusive(cmd, "if-absent", "if-present", "if-version"); err != nil {
		return nil, err
	}
	switch {
	case f.absent:
		return []client.WriteOption{client.IfAbsent()}, nil
	case f.present:
		return []client.WriteOption{client.IfPresent()}, nil
	case !cmdline.Given(cmd, "if-version"):
		return nil, nil
	case f.version == 0:
		return nil, exit.Usagef("use --if-absent to require that the key does not exist", "--if-version: 0 is not a valid version")
	}
	return []client.WriteOption{client.IfVersion(f.version)}, nil
}

// parseTTL reads a time to live.
func parseTTL(what, text string) (time.Duration, error) {
	d, err := kvjson.ParseTTL(what, text)
	switch {
	case errors.Is(err, kvjson.ErrNotPositive):
		return 0, exit.Usagef("use kvctl del to delete a key, or kvctl persist to remove its TTL", "%w", err)
	case err != nil:
		return 0, exit.Usagef("", "%w", err)
	}
	return d, nil
}

// readFlags are the level and the place of a read.
type readFlags struct {
	level, token string
	maxAge       time.Duration
	follower     bool
	nearest      bool
}

// levels are the names that --level takes.
var levels = []string{"linearizable", "session", "bounded", "any"}

func (f *readFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.level, "level", "", "consistency level: linearizable (the default), session (with --token), bounded (with --max-age) or any")
	flags.StringVar(&f.token, "token", "", "read data at least as recent as this session token, which reads and writes print with -o json")
	cmdline.DurationVar(flags, &f.maxAge, "max-age", 0, "maximum staleness: see every write that was acknowledged at least this long ago")
	flags.BoolVar(&f.follower, "from-follower", false, "read from a follower, at the same consistency level")
	flags.BoolVar(&f.nearest, "nearest", false, "read from the replica with the lowest latency, at the same consistency level")
	cmdline.Complete(cmd, "level", levels)
}

const levelHelp = `--level sets the consistency level, which determines what a read is guaranteed to see:
  linearizable  every write acknowledged to any client before the read (the default)
  session       everything that --token covers: your own writes and earlier reads
  bounded       every write acknowledged at least --max-age before the read
  any           whatever the replica has, which may be arbitrarily stale`

// levelAndPlace goes with reads and scans.
type levelAndPlace struct {
	level []client.LevelOption
	place []client.PlaceOption
}

func (f *readFlags) options(cmd *cobra.Command) (o levelAndPlace, err error) {
	if err := cmdline.Exclusive(cmd, "from-follower", "nearest"); err != nil {
		return o, err
	}
	if err := cmdline.Exclusive(cmd, "token", "max-age"); err != nil {
		return o, err
	}
	level := f.level
	switch {
	case level != "":
	case cmdline.Given(cmd, "token"):
		level = "session"
	case cmdline.Given(cmd, "max-age"):
		level = "bounded"
	}
	if level != "session" && cmdline.Given(cmd, "token") {
		return o, exit.Usagef("", "--token requires --level session, not %s", level)
	}
	if level != "bounded" && cmdline.Given(cmd, "max-age") {
		return o, exit.Usagef("", "--max-age requires --level bounded, not %s", level)
	}
	switch level {
	case "", "linearizable":
	case "session":
		if f.token == "" {
			return o, exit.Usagef("kvctl put -o json and kvctl get -o json print a token", "--level session requires --token")
		}
		token, err := client.ParseToken(f.token)
		if err != nil {
			return o, err
		}
		o.level = append(o.level, client.AtLeast(token))
	case "bounded":
		if f.maxAge <= 0 {
			return o, exit.Usagef("", "--level bounded requires a positive --max-age")
		}
		o.level = append(o.level, client.BoundedStale(f.maxAge))
	case "any":
		o.level = append(o.level, client.Any())
	default:
		return o, exit.Usagef("", "--level: %q is not one of %s", level, strings.Join(levels, ", "))
	}
	switch {
	case f.follower:
		o.place = append(o.place, client.FromFollower())
	case f.nearest:
		o.place = append(o.place, client.Nearest())
	}
	return o, nil
}

func (o levelAndPlace) read() (options []client.ReadOption) {
	for _, option := range o.level {
		options = append(options, option)
	}
	for _, option := range o.place {
		options = append(options, option)
	}
	return options
}

func (o levelAndPlace) scan() (options []client.ScanOption) {
	for _, option := range o.level {
		options = append(options, option)
	}
	for _, option := range o.place {
		options = append(options, option)
	}
	return options
}

// rangeFlags choose keys, beside a PREFIX. --prefix says that the argument is one, where
// a verb also takes a KEY there, and is no more than true elsewhere.
type rangeFlags struct {
	from, to string
	prefix   bool
}

func (f *rangeFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.from, "from", "", "start of the key range (inclusive)")
	cmd.Flags().StringVar(&f.to, "to", "", "end of the key range (exclusive)")
	cmd.Flags().BoolVar(&f.prefix, "prefix", false, "select all keys that start with the argument, or all keys if there is no argument")
}

// keys is the choice of keys: args holds a prefix or nothing.
func (f *rangeFlags) keys(cmd *cobra.Command, c output.Coding, args []string) (client.Keys, error) {
	ranged := cmdline.Given(cmd, "from") || cmdline.Given(cmd, "to")
	switch {
	case f.prefix && ranged:
		return client.Keys{}, exit.Usagef("", "--prefix cannot be used with --from or --to")
	case len(args) > 0 && ranged:
		return client.Keys{}, exit.Usagef("", "a PREFIX cannot be used with --from or --to")
	case len(args) > 0:
		prefix, err := c.Decode("PREFIX", args[0])
		return client.Prefix(prefix), err
	case !ranged:
		_, err := c.Decode("", "")
		return client.All(), err
	}
	from, err := c.Decode("--from", f.from)
	if err != nil {
		return client.Keys{}, err
	}
	to, err := c.Decode("--to", f.to)
	if err != nil {
		return client.Keys{}, err
	}
	if to != "" && from > to {
		return client.Keys{}, exit.Usagef("to scan backward, keep the bounds in ascending order and add --reverse", "--from sorts after --to")
	}
	return client.Range(from, to), nil
}
