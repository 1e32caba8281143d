package nodetest

import (
	"context"
	"errors"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// SetQuota makes one attempt to set a storage quota.
func (c *Cluster) SetQuota(ctx context.Context, database uint32, prefix string, limit uint64) error {
	return c.setQuota(ctx, &adminv1.Quota{Database: database, Prefix: []byte(prefix), LimitBytes: limit})
}

// SetEvictingQuota is SetQuota for a quota that evicts.
func (c *Cluster) SetEvictingQuota(ctx context.Context, database uint32, prefix string, limit uint64) error {
	return c.setQuota(ctx, &adminv1.Quota{Database: database, Prefix: []byte(prefix), LimitBytes: limit, Evict: true})
}

func (c *Cluster) setQuota(ctx context.Context, quota *adminv1.Quota) error {
	leader := c.Leader(shardmap.SystemShard)
	if leader == nil {
		return kverr.New(kverr.NotLeader, "the system shard has no leader")
	}
	conn := c.Conn(leader.Index)
	_, err := adminv1.NewQuotasClient(conn).SetQuota(ctx, &adminv1.SetQuotaRequest{Quota: quota})
	return errors.Join(wire.ErrorFromStatus(err, wire.MaybeSent), conn.Close())
}

// Quotas returns the storage quotas that a running node knows.
func (s *Server) Quotas(ctx context.Context) ([]*adminv1.QuotaUsage, error) {
	conn := s.cluster.Conn(s.Index)
	resp, err := adminv1.NewQuotasClient(conn).ListQuotas(ctx, &adminv1.ListQuotasRequest{})
	return resp.GetQuotas(), errors.Join(err, conn.Close())
}
