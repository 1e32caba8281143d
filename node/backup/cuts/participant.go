package cuts

import (
	"context"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/txn"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/shardmap"
)

// Participant serves the calls of a Coordinator.
type Participant struct {
	Dir          *identity.Dir
	Local        *cut.Set
	Transactions *txn.Coordinator
}

// partOfCut is what every call between nodes about a cut begins with.
func (p *Participant) partOfCut(cluster string, raw []byte) (cut.ID, error) {
	if err := p.Dir.CheckCluster(cluster); err != nil {
		return cut.ID{}, err
	}
	return cutID(raw)
}

// PauseCommits implements peerv1.PeerServer.
func (p *Participant) PauseCommits(ctx context.Context, req *peerv1.PauseCommitsRequest) (*peerv1.PauseCommitsResponse, error) {
	id, err := p.partOfCut(req.GetClusterId(), req.GetCut())
	if err != nil {
		return nil, err
	}
	limit := time.Duration(min(req.GetLimitUs(), 1e7)) * time.Microsecond
	return &peerv1.PauseCommitsResponse{}, p.Transactions.PauseCommits(ctx, id, limit)
}

// HoldCut implements peerv1.PeerServer.
func (p *Participant) HoldCut(ctx context.Context, req *peerv1.HoldCutRequest) (*peerv1.HoldCutResponse, error) {
	id, err := p.partOfCut(req.GetClusterId(), req.GetCut())
	if err != nil {
		return nil, err
	}
	limit := time.Duration(min(req.GetLimitUs(), 1e7)) * time.Microsecond
	purpose := cut.ForBackup
	if req.GetForExport() {
		purpose = cut.ForExport
	}
	shards, err := p.Local.Hold(ctx, id, purpose, limit)
	if err != nil {
		return nil, err
	}
	resp := &peerv1.HoldCutResponse{}
	for _, h := range shards {
		shard := &peerv1.HeldShard{
			Shard: uint64(h.Record.Shard), From: uint32(h.Record.Arc.From), To: uint32(h.Record.Arc.To),
			Term: h.Term, Version: h.Version, Bytes: h.Bytes,
		}
		if h.Err != nil {
			shard.Problem = h.Err.Error()
		}
		resp.Shards = append(resp.Shards, shard)
	}
	return resp, nil
}

// ConfirmCut implements peerv1.PeerServer.
func (p *Participant) ConfirmCut(ctx context.Context, req *peerv1.ConfirmCutRequest) (*peerv1.ConfirmCutResponse, error) {
	id, err := p.partOfCut(req.GetClusterId(), req.GetCut())
	if err != nil {
		return nil, err
	}
	p.Transactions.ResumeCommits(id)
	var shards []shardmap.ShardID
	for _, shard := range req.GetShards() {
		shards = append(shards, shardmap.ShardID(shard))
	}
	resp := &peerv1.ConfirmCutResponse{}
	if err = p.Local.Confirm(ctx, id, shards); err == nil && slices.Contains(shards, shardmap.SystemShard) {
		return p.readSystemCut(ctx, id)
	}
	return resp, err
}

// readSystemCut returns the access table, the settings and the restore in progress, as of a cut.
func (p *Participant) readSystemCut(ctx context.Context, id cut.ID) (*peerv1.ConfirmCutResponse, error) {
	defer p.Local.Release(id, shardmap.SystemShard)
	resp := &peerv1.ConfirmCutResponse{Access: &adminv1.AccessTable{}}
	for after := []byte(nil); ; {
		page, err := p.Local.Read(ctx, id, scan.Spec{Shard: shardmap.SystemShard, Slots: shardmap.SystemArc, After: after}, cutPage)
		if err != nil {
			return nil, err
		}
		for _, item := range page.Items {
			resp.Settings = registry.AddSetting(resp.Settings, item.Key, item.Value)
			switch string(item.Key) {
			case string(registry.RestoringKey()):
				resp.Restoring = string(item.Value)
			case string(registry.AccessKey()):
				held, err := registry.AccessOf(item.Value, item.Version)
				if err != nil {
					return nil, err
				}
				resp.Access = held.GetTable()
			}
		}
		if page.Done {
			return resp, nil
		}
		after = page.Last
	}
}

// EndCut implements peerv1.PeerServer.
func (p *Participant) EndCut(_ context.Context, req *peerv1.EndCutRequest) (*peerv1.EndCutResponse, error) {
	id, err := p.partOfCut(req.GetClusterId(), req.GetCut())
	if err == nil {
		p.Transactions.ResumeCommits(id)
		p.Local.End(id)
	}
	return &peerv1.EndCutResponse{}, err
}
