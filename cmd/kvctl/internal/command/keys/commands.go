package keys

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
)

// Commands returns the commands that read and write keys.
func Commands(env *cmdenv.Env) []*cobra.Command {
	return []*cobra.Command{
		putCommand(env), getCommand(env), delCommand(env), addCommand(env), txnCommand(env),
		ttlCommand(env), expireCommand(env), persistCommand(env), registerCommand(env),
		scanCommand(env), lsCommand(env), countCommand(env), deleteRangeCommand(env),
		watchCommand(env), historyCommand(env),
	}
}
