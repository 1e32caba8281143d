package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// notEmpty is an annotation of flags that say what a command acts on. Typed and empty
// such a flag is a variable that is not set; taken as left out it would lead to something
// else: every key, or another cluster. The value is the hint.
const notEmpty = "not-empty"

func refuseEmpty(flags *pflag.FlagSet, name, hint string) {
	if err := flags.SetAnnotation(name, notEmpty, []string{hint}); err != nil {
		panic(err) // the flag does not exist: the caller's mistake
	}
}

// checkEmpty finds a flag that was typed, is empty and must not be.
func checkEmpty(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if hint := f.Annotations[notEmpty]; err == nil && hint != nil && f.Value.String() == "" {
			err = usageErrorf(hint[0], "--%s is empty", f.Name)
		}
	})
	return err
}
