package cuts

import (
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	maxCheckpointBytes = 64 << 10
	// activityTimeout keeps an unreachable node from delaying the report on the others.
	activityTimeout = 500 * time.Millisecond
)

// RestoreService implements adminv1.RestoresServer. All fields are required.
type RestoreService struct {
	adminv1.UnimplementedRestoresServer

	Self   shardmap.NodeID
	Maps   *maps.Holder
	Pool   *peers.Pool
	Lead   func() (catalog.Catalog, error) // as in Coordinator
	Budget *bulk.Budget
}

// SaveCheckpoint implements adminv1.RestoresServer. Nothing ever has to invalidate a checkpoint, because
// its reader checks it against the keys (BK7).
func (s RestoreService) SaveCheckpoint(ctx context.Context, req *adminv1.SaveCheckpointRequest) (*adminv1.SaveCheckpointResponse, error) {
	system, err := s.Lead()
	if err != nil {
		return nil, err
	}
	if req.GetPart() > restores.MaxParts {
		return nil, kverr.New(kverr.Invalid, "a restore has at most %d parts", restores.MaxParts)
	}
	if size := len(req.GetCheckpoint()); size > maxCheckpointBytes {
		return nil, kverr.New(kverr.Invalid, "the checkpoint has %d bytes, the limit is %d", size, maxCheckpointBytes)
	}
	return &adminv1.SaveCheckpointResponse{}, system.Write(ctx, []registry.Entry{{Key: registry.CheckpointKey(req.GetPart()), Value: req.GetCheckpoint()}})
}

// LoadCheckpoint implements adminv1.RestoresServer.
func (s RestoreService) LoadCheckpoint(ctx context.Context, req *adminv1.LoadCheckpointRequest) (*adminv1.LoadCheckpointResponse, error) {
	system, err := s.Lead()
	if err != nil {
		return nil, err
	}
	saved, err := system.Get(ctx, registry.CheckpointKey(req.GetPart()))
	return &adminv1.LoadCheckpointResponse{Checkpoint: saved.Data}, err
}

// ReadAccess implements adminv1.RestoresServer.
func (s RestoreService) ReadAccess(ctx context.Context, req *adminv1.ReadAccessRequest) (*adminv1.ReadAccessResponse, error) {
	system, err := s.Lead()
	if err != nil {
		return nil, err
	}
	stored, err := system.Get(ctx, registry.AccessKey())
	if err != nil {
		return nil, err
	}
	resp := &adminv1.ReadAccessResponse{Version: stored.Version + 1} // as in the segments of a schedule
	if resp.Version == req.GetKnownVersion() {
		return resp, nil
	}
	if !stored.Found {
		resp.Table = new(adminv1.AccessTable)
		return resp, nil
	}
	held, err := registry.AccessOf(stored.Data, stored.Version)
	resp.Table = held.GetTable()
	return resp, err
}

// ClientActivity implements adminv1.RestoresServer.
func (s RestoreService) ClientActivity(ctx context.Context, req *adminv1.ClientActivityRequest) (*adminv1.ClientActivityResponse, error) {
	resp := &adminv1.ClientActivityResponse{Share: s.Budget.Share(bulk.Restore)}
	if req.GetLocal() {
		return resp, nil
	}
	ctx, cancel := context.WithTimeout(ctx, activityTimeout)
	defer cancel()
	others, _ := peers.AskAll(ctx, s.Pool, s.Maps.Others(s.Self), adminv1.NewRestoresClient, adminv1.RestoresClient.ClientActivity, &adminv1.ClientActivityRequest{Local: true})
	for _, other := range others {
		resp.Share = min(resp.Share, other.GetShare())
	}
	return resp, nil
}
