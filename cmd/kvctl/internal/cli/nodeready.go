package cli

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/internal/kverr"
)

// phaseServing is what a node says that takes calls.
const phaseServing = "serving"

func (a *app) nodeReadyCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "ready [NAME|ID|ADDRESS]",
		Short: "Say whether a node serves, for health checks",
		Long: `Say whether a node serves clients: the one that is named, or the first endpoint that answers.
Exit code 5 means that it does not, or not yet; a node that is in no cluster serves nobody.`,
		Example:           "  kvctl node ready",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.completeClusterNodes,
		Annotations:       map[string]string{needsTarget: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := a.askNode(cmd.Context(), args)
			if err != nil {
				return err
			}
			if node.Phase != phaseServing {
				return kverr.New(kverr.Unavailable, "%s does not serve: it is %s", node.Label(), node.Phase)
			}
			return a.answer(object{{"name", node.Name}, {"ready", true}}, node.Label()+" serves")
		},
	}
}
