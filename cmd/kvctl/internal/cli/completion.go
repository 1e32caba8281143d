package cli

import (
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
)

func completionCommand(env *Env) *cobra.Command {
	return &cobra.Command{
		Use:   "completion bash|zsh|fish",
		Short: "Print a shell completion script",
		Long:  `Print a shell completion script. The bash script requires the bash-completion package.`,
		Example: `  source <(kvctl completion bash)
  kvctl completion zsh > "${fpath[1]}/_kvctl"
  kvctl completion fish > ~/.config/fish/completions/kvctl.fish`,
		Args:      arguments("bash|zsh|fish"),
		ValidArgs: []string{"bash", "zsh", "fish"},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch args[0] {
			case "bash":
				return cmd.Root().GenBashCompletionV2(env.out.stdout, true)
			case "zsh":
				return cmd.Root().GenZshCompletion(env.out.stdout)
			case "fish":
				return cmd.Root().GenFishCompletion(env.out.stdout, true)
			}
			return usageErrorf("usage: "+cmd.UseLine(), "completion is not available for shell %q", args[0])
		},
	}
}

// completeFlags makes the shell offer values of the shared flags.
func (e *Env) completeFlags(root *cobra.Command) {
	// --tls-ca is left to the shell: files.
	complete(root, "output", config.Outputs)
	complete(root, "endpoints", nil)
	complete(root, "timeout", []string{"1s", "10s", "1m"})
	err := root.RegisterFlagCompletionFunc("context", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return contextNames(e.getenv), cobra.ShellCompDirectiveNoFileComp
	})
	if err != nil {
		panic(err) // the flag does not exist: a mistake in this file
	}
}

// complete makes the shell offer values of a verb's own flag.
func complete(cmd *cobra.Command, flag string, values []string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic(err) // the flag does not exist: the caller's mistake
	}
}

func contextNames(getenv func(string) string) []string {
	path, err := config.Path(getenv)
	if err != nil {
		return nil
	}
	file, err := config.Load(path)
	if err != nil {
		return nil
	}
	return slices.Sorted(maps.Keys(file.Contexts))
}

// completeNodes offers the nodes of the local cluster that are not named yet.
func completeNodes(getenv func(string) string, f *localFlags) func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		c, err := f.cluster(getenv)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names, err := c.Names()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(args, name) })
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}
