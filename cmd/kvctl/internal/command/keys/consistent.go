package keys

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

const consistentHelp = `--consistent reads all shards as of one moment. It requires the default level,
and may briefly delay the writers of a busy range. --position continues at the moment of an earlier
command with --consistent --report, as a later page must. The nodes keep that moment for a minute
after each page. Once it is gone, the exit code is 4 if the remaining keys have changed, and 14 if the
history no longer tells.

`

// consistentFlags make a scan, listing or count show one moment.
type consistentFlags struct {
	wanted   bool
	position string
}

func (f *consistentFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.wanted, "consistent", false, "read all shards as of one moment")
	flags.StringVar(&f.position, "position", "", "read as of the token that --consistent --report has printed; implies --consistent")
	cmdline.RefuseEmpty(flags, "position", "use --consistent --report for the first page")
}

func (f *consistentFlags) enabled() bool { return f.wanted || f.position != "" }

// options refuses the flags with which the output could mix two moments (RG2).
func (f *consistentFlags) options(cmd *cobra.Command) ([]client.ScanOption, error) {
	if !f.enabled() {
		return nil, nil
	}
	for _, other := range []struct{ name, allowed string }{
		{"level", "linearizable"}, {"token", ""}, {"max-age", ""}, {"order", "key"}, {"partial", "false"},
	} {
		if flag := cmd.Flag(other.name); flag != nil && flag.Changed && flag.Value.String() != other.allowed {
			return nil, exit.Usagef("", "--%s=%s cannot be used with --consistent or --position", flag.Name, flag.Value)
		}
	}
	if f.position != "" {
		token, err := client.ParseToken(f.position)
		return []client.ScanOption{client.At(token)}, err
	}
	if cmd.Flags().Changed("after") {
		return nil, exit.Usagef("read the first page with --consistent --report, and pass its token as --position",
			"--consistent with --after requires --position, or the pages would show different moments")
	}
	return []client.ScanOption{client.Consistent()}, nil
}

// suggestRestart adds a hint to the error of a consistent scan that cannot continue.
func suggestRestart(err error) error {
	const hint = "discard the output so far, and start again with --consistent but without --position and --after"
	switch {
	case errors.Is(err, client.ErrChanged) && errors.Is(err, client.ErrUnavailable): // a retry may still succeed
		return &exit.Error{Code: exit.Conflict, Err: err,
			Hint: "to start again, discard the output so far, and use --consistent without --position and --after"}
	case errors.Is(err, client.ErrChanged):
		return &exit.Error{Code: exit.Conflict, Err: err, Hint: hint}
	case errors.Is(err, client.ErrCompacted):
		return &exit.Error{Code: exit.Compacted, Err: err, Hint: hint}
	}
	return err
}
