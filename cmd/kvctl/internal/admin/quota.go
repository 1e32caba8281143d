package admin

import (
	"context"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/feature"
)

// SetQuota is Conn.SetQuota, but first checks that the cluster can evict if the quota should. A node of the
// last release would ignore the flag, and store a quota that refuses writes.
func SetQuota(conn Conn, ctx context.Context, req *adminv1.SetQuotaRequest, opts ...grpc.CallOption) (*adminv1.SetQuotaResponse, error) {
	if req.GetQuota().GetEvict() {
		cluster, err := conn.ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
		if err != nil {
			return nil, wire.ErrorFromStatus(err, wire.Unsent)
		}
		if err := feature.EvictingQuotas.Require(int(cluster.GetLevel())); err != nil {
			return nil, err
		}
	}
	return conn.SetQuota(ctx, req, opts...)
}
