package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/feature"
)

// databaseArgument is what a suggested command needs in order to use the same database.
func databaseArgument(env *cmdenv.Env) string {
	if env.Flags.Database.Number == 0 {
		return ""
	}
	return " --database " + env.Flags.Database.String()
}

// requireExtended refuses a cluster without collections and databases. Its nodes might store the keys of
// other databases in database 0.
func requireExtended(ctx context.Context, env *cmdenv.Env) error {
	err := env.WithDatabase(ctx, 1, func(*client.Client) error { return nil })
	if errors.Is(err, cmdenv.ErrNoDatabases) {
		return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("the data has collections or other databases; %s", feature.Collections.Requirement())}
	}
	return err
}
