package clusterops

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/feature"
)

// RequireFeature returns refusal if the cluster version does not enable f.
func RequireFeature(ctx context.Context, cluster *admin.Cluster, f feature.Feature, refusal error) error {
	status, err := cluster.StatusUnless(ctx, admin.HasSystemLeader)
	if err == nil && !f.EnabledAt(int(status.Level)) {
		return refusal
	}
	return err
}

// RequireExtended refuses a cluster without collections and databases. Its nodes might store the keys of
// other databases in database 0.
func RequireExtended(ctx context.Context, env *cmdenv.Env) error {
	err := env.WithDatabase(ctx, 1, func(*client.Client) error { return nil })
	if errors.Is(err, cmdenv.ErrNoDatabases) {
		return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("the data has collections or other databases; %s", feature.Collections.Requirement())}
	}
	return err
}
