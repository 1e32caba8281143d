package cli

import "github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"

// databaseArgument is what a suggested command needs in order to use the same database.
func databaseArgument(env *cmdenv.Env) string {
	if env.Flags.Database.Number == 0 {
		return ""
	}
	return " --database " + env.Flags.Database.String()
}
