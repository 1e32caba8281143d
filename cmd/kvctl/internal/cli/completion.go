package cli

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func completionCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "completion bash|zsh|fish",
		Short: "Print a shell completion script",
		Long:  `Print a shell completion script. The bash script requires the bash-completion package.`,
		Example: `  source <(kvctl completion bash)
  kvctl completion zsh > "${fpath[1]}/_kvctl"
  kvctl completion fish > ~/.config/fish/completions/kvctl.fish`,
		Args:      cmdline.Arguments("bash|zsh|fish"),
		ValidArgs: []string{"bash", "zsh", "fish"},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch args[0] {
			case "bash":
				return cmd.Root().GenBashCompletionV2(env.Out.Stdout, true)
			case "zsh":
				return cmd.Root().GenZshCompletion(env.Out.Stdout)
			case "fish":
				return cmd.Root().GenFishCompletion(env.Out.Stdout, true)
			}
			return exit.Usagef("usage: "+cmd.UseLine(), "completion is not available for shell %q", args[0])
		},
	}
}
