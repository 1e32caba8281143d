package keyspace

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// ReadFlags choose the consistency level of a read, and the replica that serves it.
type ReadFlags struct {
	Level, token string
	maxAge       time.Duration
	follower     bool
	nearest      bool
	piecewise    bool
	consistent   bool
}

// Register defines the flags.
func (f *ReadFlags) Register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.Level, "level", "", "consistency level: linearizable (the default), session (with --token), bounded (with --max-age) or any")
	flags.StringVar(&f.token, "token", "", "read data at least as recent as this session token, which reads and writes print with -o json")
	cmdline.DurationVar(flags, &f.maxAge, "max-age", 0, "maximum staleness: see every write that was acknowledged at least this long ago")
	flags.BoolVar(&f.follower, "from-follower", false, "read from a follower, at the same consistency level")
	flags.BoolVar(&f.nearest, "nearest", false, "read from the replica with the lowest latency, at the same consistency level")
	flags.BoolVar(&f.piecewise, "piecewise", false, PiecewiseUsage)
	flags.BoolVar(&f.consistent, "consistent", false, "state the default, and refuse flags that show less than one moment")
	flags.Lookup("consistent").Hidden = true
	cmdline.Complete(cmd, "level", levels)
}

// PiecewiseUsage is the help text of --piecewise.
const PiecewiseUsage = "read the keys at different moments, and resume if a node is lost"

// RefuseLess refuses the flags that give less than one moment, if the flag with this name is given (RG2).
func RefuseLess(cmd *cobra.Command, name string) error {
	if !cmdline.Given(cmd, name) {
		return nil
	}
	for _, other := range []struct{ name, allowed string }{
		{"level", "linearizable"}, {"token", ""}, {"max-age", ""}, {"piecewise", "false"}, {"partial", "false"},
	} {
		if flag := cmd.Flag(other.name); flag != nil && flag.Changed && flag.Value.String() != other.allowed {
			return exit.Usagef("", "--%s and --%s cannot be used together", name, flag.Name)
		}
	}
	return nil
}

// Options validates the flags.
func (f *ReadFlags) Options(cmd *cobra.Command) (o ReadOptions, err error) {
	if err := cmdline.Exclusive(cmd, "from-follower", "nearest"); err != nil {
		return o, err
	}
	if err := cmdline.Exclusive(cmd, "token", "max-age"); err != nil {
		return o, err
	}
	if err := RefuseLess(cmd, "consistent"); err != nil {
		return o, err
	}
	level := f.Level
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
		o.piecewise = f.piecewise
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

// NeedsLeaders reports whether the read is linearizable, and prefers no other replicas.
func (f *ReadFlags) NeedsLeaders() bool {
	return *f == ReadFlags{piecewise: f.piecewise, consistent: f.consistent}
}

// levels are the names that --level takes.
var levels = []string{"linearizable", "session", "bounded", "any"}

// LevelHelp explains --level in the help of a command.
const LevelHelp = `--level sets the consistency level, which determines what a read is guaranteed to see:
  linearizable  every write acknowledged to any client before the read (the default)
  session       everything that --token covers: your own writes and earlier reads
  bounded       every write acknowledged at least --max-age before the read
  any           whatever the replica has, which may be arbitrarily stale

At the default level, all keys show one moment, so the output has each transaction entirely or not at
all. The writers of busy keys may wait briefly while the read starts. With --piecewise or a weaker
level, the keys are read at different moments, and no writer waits.`

// ReadOptions are validated ReadFlags.
type ReadOptions struct {
	level     []client.LevelOption
	place     []client.PlaceOption
	piecewise bool
}

// IsPiecewise reports whether the flags ask for less than one moment.
func (o ReadOptions) IsPiecewise() bool { return o.piecewise || len(o.level) > 0 }

// Read returns the options for a read of one key.
func (o ReadOptions) Read() (options []client.ReadOption) {
	for _, option := range o.level {
		options = append(options, option)
	}
	for _, option := range o.place {
		options = append(options, option)
	}
	return options
}

// ReadMany returns the options for a read of several keys.
func (o ReadOptions) ReadMany() []client.ReadOption {
	if o.piecewise {
		return append(o.Read(), client.Piecewise())
	}
	return o.Read()
}

// Scan returns the options for a scan.
func (o ReadOptions) Scan() (options []client.ScanOption) {
	for _, option := range o.level {
		options = append(options, option)
	}
	for _, option := range o.place {
		options = append(options, option)
	}
	if o.piecewise {
		options = append(options, client.Piecewise())
	}
	return options
}
