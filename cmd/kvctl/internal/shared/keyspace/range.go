package keyspace

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// RangeFlags choose keys, beside a PREFIX. --prefix says that the argument is one, where
// a verb also takes a KEY there, and is no more than true elsewhere.
type RangeFlags struct {
	From, To string
	Prefix   bool
}

// Register defines the flags.
func (f *RangeFlags) Register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.From, "from", "", "start of the key range (inclusive)")
	cmd.Flags().StringVar(&f.To, "to", "", "end of the key range (exclusive)")
	cmd.Flags().BoolVar(&f.Prefix, "prefix", false, "select all keys that start with the argument, or all keys if there is no argument")
}

// Keys is the choice of keys: args holds a prefix or nothing.
func (f *RangeFlags) Keys(cmd *cobra.Command, c output.Coding, args []string) (client.Keys, error) {
	ranged := cmdline.Given(cmd, "from") || cmdline.Given(cmd, "to")
	switch {
	case f.Prefix && ranged:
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
	from, err := c.Decode("--from", f.From)
	if err != nil {
		return client.Keys{}, err
	}
	to, err := c.Decode("--to", f.To)
	if err != nil {
		return client.Keys{}, err
	}
	if to != "" && from > to {
		hint := "swap the bounds"
		if cmd.Flags().Lookup("reverse") != nil {
			hint = "to scan backward, keep the bounds in ascending order and add --reverse"
		}
		return client.Keys{}, exit.Usagef(hint, "--from sorts after --to")
	}
	return client.Range(from, to), nil
}

// NotePattern is for a PREFIX that no key has: other stores take patterns there.
func NotePattern(out *output.Printer, c output.Coding, args []string, forAll string) {
	if len(args) == 0 || c.Hex || c.Base64 || !strings.Contains(args[0], "*") {
		return
	}
	before, _, _ := strings.Cut(args[0], "*")
	if before == "" {
		out.Note("no key starts with %q: PREFIX is literal, not a pattern; %s", args[0], forAll)
		return
	}
	out.Note("no key starts with %q: PREFIX is literal, not a pattern; did you mean %q?", args[0], before)
}
