package cmdline

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/text/durations"
	"github.com/ringfort/ringfort/internal/text/sizes"
)

// Given reports whether a flag asks for something.
func Given(cmd *cobra.Command, name string) bool {
	flag := cmd.Flags().Lookup(name)
	return flag.Changed && !(flag.Value.Type() == "bool" && flag.Value.String() == "false")
}

// Exclusive refuses more than one of some flags.
func Exclusive(cmd *cobra.Command, names ...string) error {
	var found []string
	for _, name := range names {
		if Given(cmd, name) {
			found = append(found, "--"+name)
		}
	}
	if len(found) < 2 {
		return nil
	}
	return exit.Usagef("", "%s cannot be used together", strings.Join(found, " and "))
}

// DurationVar is flags.DurationVar with the grammar of package durations.
func DurationVar(flags *pflag.FlagSet, d *time.Duration, name string, value time.Duration, usage string) {
	flags.DurationVar(d, name, value, usage)
	flag := flags.Lookup(name)
	flag.Value = durationValue{flag.Value}
	if value == 0 {
		flag.DefValue = "0" // pflag omits this default from the help, but would show 0s
	}
}

type durationValue struct{ pflag.Value }

// Set implements pflag.Value.
func (v durationValue) Set(text string) error { return v.Value.Set(durations.InGoSyntax(text)) }

// AcceptSize lets an integer flag take a size with a unit too.
func AcceptSize(flags *pflag.FlagSet, name string) {
	flag := flags.Lookup(name)
	flag.Value = sizeValue{flag.Value}
}

type sizeValue struct{ pflag.Value }

// Type implements pflag.Value.
func (sizeValue) Type() string { return "size" }

// Set implements pflag.Value.
func (v sizeValue) Set(text string) error {
	if v.Value.Set(text) == nil {
		return nil
	}
	bytes, err := sizes.Parse[int64](text)
	if err != nil {
		return err
	}
	return v.Value.Set(strconv.FormatInt(bytes, 10))
}

// DatabaseFlag is the value of --database.
type DatabaseFlag struct {
	database.Number
	Given bool
}

// Set implements pflag.Value.
func (f *DatabaseFlag) Set(text string) (err error) {
	f.Given = true
	f.Number, err = database.Parse(text)
	return err
}

// Type implements pflag.Value.
func (*DatabaseFlag) Type() string { return "database" }

// Chosen returns nil if the flag was not given.
func (f *DatabaseFlag) Chosen() *database.Number {
	if !f.Given {
		return nil
	}
	return &f.Number
}

// FlagError turns an error of the flag parser into a usage error.
func FlagError(cmd *cobra.Command, err error) error {
	if bad, is := errors.AsType[*pflag.InvalidValueError](err); is {
		return exit.Usagef(cmd.CommandPath()+" --help explains the flags", "--%s: %q is not %s",
			bad.GetFlag().Name, bad.GetValue(), flagKind(bad.GetFlag().Value.Type()))
	}
	hint := cmp.Or(flagHint(cmd, err), cmd.CommandPath()+" --help lists the flags; put -- before an argument that starts with -")
	return exit.Usagef(hint, "%w", err)
}

// flagKind says in words what a flag takes.
func flagKind(name string) string {
	switch name {
	case "duration":
		return "a duration such as 10s"
	case "int", "int64":
		return "a whole number"
	case "uint32", "uint64":
		return "a non-negative whole number"
	case "database":
		return "a database from 0 to 15"
	case "float64":
		return "a number"
	case "bool":
		return "true or false"
	}
	return "a " + name
}
