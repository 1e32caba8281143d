package purge

import (
	"context"
	"errors"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/shardmap"
)

// localTimeout bounds a node's own work for one call, so that it answers before its peer gives up.
const localTimeout = time.Second

// Replicas are the replicas of this node.
type Replicas interface {
	// LeaderVersions returns the current versions of the data shards that this node can confirm it leads.
	LeaderVersions(context.Context) []shardmap.PurgeFloor
	// CompletePurge returns nil once the purge in the node's map is durable here, and otherwise the reason.
	CompletePurge(context.Context) error
}

// Service implements adminv1.HistoryServer. All fields are required.
type Service struct {
	adminv1.UnimplementedHistoryServer
	Self       shardmap.Node
	Map        func() *shardmap.Map
	Controller *controller.Controller
	Replicas   Replicas
	Gate       *access.Gate
	// FlushChanges returns when the backup schedule, if there is one, has recorded all acknowledged writes.
	FlushChanges func(context.Context) error
	// PurgeNamespaces returns when the leaders have only the current revisions of the etcd namespaces.
	PurgeNamespaces func(context.Context) error
	// HasStoppedReplicas reports whether any replica is quarantined or set aside.
	HasStoppedReplicas func() bool
	// ShardTime returns the time of some shard, or 0 if no leader answers.
	ShardTime func() uint64
	// AskVersions and AskStatus call all other nodes, with a timeout.
	AskVersions func(context.Context) []*adminv1.LeaderVersionsResponse
	AskStatus   func(context.Context, *adminv1.PurgeStatusRequest) ([]*adminv1.PurgeStatusResponse, []*adminv1.MissingNode)
}

// PurgeStatus implements adminv1.HistoryServer.
func (s Service) PurgeStatus(ctx context.Context, req *adminv1.PurgeStatusRequest) (*adminv1.PurgeStatusResponse, error) {
	if req.GetLocal() {
		return s.localStatus(ctx, req.GetMapEpoch()), nil
	}
	status := s.clusterStatus(ctx, req.GetMapEpoch())
	if len(status.Pending) == 0 { // a node that answered early may have copied a replica from one that answered late
		status = s.clusterStatus(ctx, req.GetMapEpoch())
	}
	return status, nil
}

func (s Service) clusterStatus(ctx context.Context, epoch uint64) *adminv1.PurgeStatusResponse {
	all := s.localStatus(ctx, epoch)
	answers, missing := s.AskStatus(ctx, &adminv1.PurgeStatusRequest{MapEpoch: epoch, Local: true})
	all.Pending = append(all.Pending, missing...)
	for _, answer := range answers {
		all.Pending = append(all.Pending, answer.GetPending()...)
		all.NodesWithCopies = append(all.NodesWithCopies, answer.GetNodesWithCopies()...)
	}
	return all
}

func (s Service) localStatus(ctx context.Context, epoch uint64) *adminv1.PurgeStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	status, pending := new(adminv1.PurgeStatusResponse), errors.New("it has not received the purge yet")
	if s.Map().Epoch() >= epoch {
		pending = s.Replicas.CompletePurge(ctx)
	}
	if pending != nil {
		status.Pending = []*adminv1.MissingNode{{NodeId: string(s.Self.ID), Name: s.Self.Name, Reason: pending.Error()}}
	}
	if s.HasStoppedReplicas() {
		status.NodesWithCopies = []string{s.Self.Name}
	}
	return status
}

// HistoryTime implements adminv1.HistoryServer.
func (s Service) HistoryTime(context.Context, *adminv1.HistoryTimeRequest) (*adminv1.HistoryTimeResponse, error) {
	now := s.ShardTime()
	if now == 0 {
		return nil, kverr.New(kverr.Unavailable, "node %s reaches no leader that knows the shard time; retry or ask another node", s.Self.Name)
	}
	return &adminv1.HistoryTimeResponse{TimeUs: now}, nil
}
