package cmdline

import (
	"cmp"

	"github.com/spf13/cobra"
)

// Annotations of commands.
const (
	NeedsTarget = "target"  // whether the endpoints and credentials of a cluster must be known
	Outputs     = "outputs" // what -o takes, separated by spaces; "table json" if absent
)

// The values of NeedsTarget.
const (
	TargetRequired = "required" // the default for kvctl's own commands
	TargetOptional = "optional"
	TargetNever    = "never"
)

// AllOutputs is for verbs that print lines of fields: raw has no header, no
// rounding and tabs between.
const AllOutputs = "table json raw"

// ObjectOutputs is for verbs that answer with one thing.
const ObjectOutputs = "table json ndjson raw"

// ListOutputs is for verbs that answer with many things.
const ListOutputs = "table json ndjson raw csv"

// SetDefaults is for verbs that do not say otherwise: they need a cluster and take no argument,
// and the shell offers no files.
func SetDefaults(below *cobra.Command) {
	for _, cmd := range below.Commands() {
		SetDefaults(cmd)
		setNeed(cmd, TargetRequired)
		if cmd.Runnable() && cmd.Args == nil {
			cmd.Args = Arguments()
		}
		if cmd.ValidArgsFunction == nil && cmd.ValidArgs == nil && !cmd.HasSubCommands() {
			cmd.ValidArgsFunction = cobra.NoFileCompletions
		}
	}
}

// Offline marks a command, and all below it, as working without the endpoints of a cluster.
func Offline(cmd *cobra.Command) *cobra.Command {
	setNeed(cmd, TargetNever)
	for _, below := range cmd.Commands() {
		Offline(below)
	}
	return cmd
}

// setNeed sets NeedsTarget, unless the command has it already.
func setNeed(cmd *cobra.Command, need string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[NeedsTarget] = cmp.Or(cmd.Annotations[NeedsTarget], need)
}
