package clusterops

import (
	"context"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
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
