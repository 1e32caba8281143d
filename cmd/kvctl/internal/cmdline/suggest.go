package cmdline

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/spelling"
)

// phrases are for verbs of other stores that are one of ours with something more.
var phrases = map[string]string{
	"unlock": "del KEY --if-version VERSION",
	"mset":   "import FILE",
}

// otherMeanings are the hints for commands that mean something else in other stores.
var otherMeanings = map[string]string{
	"kvctl snapshot save":    "to save data to files, use kvctl backup create",
	"kvctl snapshot restore": "to restore data from files, use kvctl backup restore",
}

// UnknownCommand returns the usage error for a mistyped command, with suggestions.
func UnknownCommand(of *cobra.Command, name string) error {
	hint := of.CommandPath() + " --help lists the commands"
	if other := otherMeanings[of.CommandPath()+" "+name]; other != "" {
		hint = other
	} else if phrase := phrases[strings.ToLower(name)]; phrase != "" {
		hint = "did you mean " + of.Root().Name() + " " + phrase + "?"
	} else if meant := meant(of, name); len(meant) > 0 {
		hint = "did you mean " + strings.Join(meant, " or ") + "?"
	}
	return exit.Usagef(hint, "unknown command %q for %s", name, of.CommandPath())
}

// meant names the commands that exist for a verb that does not: those that others call
// so, else those that lie elsewhere, else those that are spelt nearly so.
func meant(of *cobra.Command, name string) []string {
	var here, begun, names []string
	for _, cmd := range of.Commands() {
		if !cmd.IsAvailableCommand() {
			continue
		}
		names = append(names, cmd.Name())
		switch {
		case cmd.Name() == name || isCalled(cmd, name):
			here = append(here, cmd.Name())
		case strings.HasPrefix(cmd.Name(), strings.ToLower(name)):
			begun = append(begun, cmd.Name())
		}
	}
	if here = append(here, begun...); len(here) > 0 {
		return here
	}
	if elsewhere := named(of.Root(), name); len(elsewhere) > 0 {
		return elsewhere
	}
	return spelling.Nearest(name, names)
}

// named finds verbs at any depth, with the whole of what to type.
func named(below *cobra.Command, name string) (paths []string) {
	for _, cmd := range below.Commands() {
		if cmd.IsAvailableCommand() && (strings.EqualFold(cmd.Name(), name) || isCalled(cmd, name)) {
			paths = append(paths, cmd.CommandPath())
		}
		paths = append(paths, named(cmd, name)...)
	}
	return paths
}

func isCalled(cmd *cobra.Command, name string) bool {
	return slices.ContainsFunc(cmd.SuggestFor, func(other string) bool { return strings.EqualFold(other, name) })
}

// flagHint is what to type in place of a flag that does not exist; empty if there is
// nothing near.
func flagHint(cmd *cobra.Command, err error) string {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) || unknown.GetSpecifiedShortnames() != "" {
		return ""
	}
	name := unknown.GetSpecifiedName()
	if name == "prefix" && cmd.Name() == "history" {
		return "kvctl watch PREFIX --prefix --since TIME lists the changes of all keys with a prefix"
	}
	if name == "prefix" {
		return "kvctl scan PREFIX reads all keys with a prefix, and kvctl delete-range PREFIX deletes them"
	}
	if slices.Contains(strings.Fields(ListOutputs), name) {
		return "did you mean -o " + name + "?"
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if near := spelling.Nearest(name, names); len(near) > 0 {
		return "did you mean --" + strings.Join(near, " or --") + "?"
	}
	return ""
}
