package cmdline

import (
	"errors"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/text/spelling"
)

// phrases are for verbs of other stores that are one of ours with something more.
var phrases = map[string]string{
	"unlock": "del KEY --if-version VERSION",
	"mset":   "import FILE",
}

// otherMeanings are the hints for commands and flags that mean something else in other stores.
var otherMeanings = map[string]string{
	"kvctl snapshot save":    "to save data to files, use kvctl backup create",
	"kvctl snapshot restore": "to restore data from files, use kvctl backup restore",
	"kvctl put --file":       "to store a file, use kvctl put KEY - < FILE",
	"kvctl get --file":       "to save a value, use kvctl get KEY -o raw > FILE",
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
	if other := otherMeanings[cmd.CommandPath()+" --"+name]; other != "" {
		return other
	}
	if takesArgument(cmd, name) {
		return strings.ToUpper(name) + " is an argument, not a flag: " + cmd.UseLine()
	}
	if name == "prefix" && cmd.Name() == "history" {
		return "kvctl watch PREFIX --prefix --since TIME lists the changes of all keys with a prefix"
	}
	if name == "prefix" {
		return "kvctl scan PREFIX reads all keys with a prefix, and kvctl delete-range PREFIX deletes them"
	}
	if slices.Contains(strings.Fields(ListOutputs), name) {
		return "did you mean -o " + name + "?"
	}
	if near := nearFlags(cmd, name); len(near) > 0 {
		return "did you mean --" + strings.Join(near, " or --") + "?"
	}
	return ""
}

// takesArgument reports whether the usage line of a command has an argument of this name, such as FILE.
func takesArgument(cmd *cobra.Command, name string) bool {
	arguments, _, _ := strings.Cut(cmd.Use, " --") // what follows are the values of flags
	words := strings.FieldsFunc(arguments, func(r rune) bool { return !unicode.IsUpper(r) && r != '-' })
	return slices.Contains(words, strings.ToUpper(name))
}

// nearFlags returns the flags of a command that name may misspell, be part of, or abbreviate.
func nearFlags(cmd *cobra.Command, name string) []string {
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	near := spelling.Nearest(name, names)
	if hasFlag(cmd.Root(), name) {
		// The name has a meaning of its own, so --file is neither --token-file nor a misspelled --wipe.
		return slices.DeleteFunc(near, func(flag string) bool { return !strings.HasPrefix(flag, name) && spelling.Slips(name, flag) > 1 })
	}
	if len(near) > 0 {
		return near
	}
	return slices.DeleteFunc(names, func(flag string) bool { return !abbreviates(name, flag) })
}

// hasFlag reports whether a command, or any below it, has this flag.
func hasFlag(cmd *cobra.Command, name string) bool {
	return cmd.Flag(name) != nil || slices.ContainsFunc(cmd.Commands(), func(below *cobra.Command) bool { return hasFlag(below, name) })
}

// abbreviates reports whether short is the first letter of word and some of its consonants, in order,
// as db is for database and ctx for context.
func abbreviates(short, word string) bool {
	if short == "" || short[0] != word[0] || strings.ContainsAny(short[1:], "aeiou") {
		return false
	}
	for _, letter := range short {
		var found bool
		if _, word, found = strings.Cut(word, string(letter)); !found {
			return false
		}
	}
	return true
}
