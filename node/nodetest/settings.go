package nodetest

import (
	"context"
	"errors"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// SetSetting makes one attempt to change a cluster setting. An empty value resets it.
func (c *Cluster) SetSetting(ctx context.Context, name, value string) (*adminv1.SetSettingResponse, error) {
	leader := c.Leader(shardmap.SystemShard)
	if leader == nil {
		return nil, kverr.New(kverr.NotLeader, "the system shard has no leader")
	}
	conn := c.Conn(leader.Index)
	resp, err := adminv1.NewSettingsClient(conn).SetSetting(ctx, &adminv1.SetSettingRequest{Name: name, Value: value, Remove: value == ""})
	return resp, errors.Join(wire.ErrorFromStatus(err, wire.MaybeSent), conn.Close())
}

// Setting returns the value that a running node uses.
func (s *Server) Setting(ctx context.Context, name string) (*adminv1.NodeSetting, error) {
	conn := s.cluster.Conn(s.Index)
	resp, err := adminv1.NewSettingsClient(conn).ListSettings(ctx, &adminv1.ListSettingsRequest{Local: true, Name: name})
	if err := errors.Join(err, conn.Close()); err != nil {
		return nil, err
	}
	return resp.GetSettings()[0].GetNodes()[0], nil
}
