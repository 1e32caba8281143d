package replicas

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure a Service.
type Options struct {
	Self     shardmap.Node
	Dir      *identity.Dir
	Maps     *maps.Holder
	Syncer   *maps.Syncer
	Replicas *Local
	Store    *raftstore.Store
	Client   Client
	Logger   *slog.Logger
}

// Service creates, changes and retires this node's replicas.
type Service struct {
	o       Options
	lacking atomic.Pointer[[]raftstore.Quarantined] // see noteLacking
}

// NewService returns a service for an open store. The caller runs its loops.
func NewService(o Options) *Service { return &Service{o: o} }

// Lacking returns the replicas that the map assigns to this node, but that are permanently lost.
func (s *Service) Lacking() []raftstore.Quarantined {
	if lacking := s.lacking.Load(); lacking != nil {
		return *lacking
	}
	return nil
}

// Catalog returns the catalog in the local replica of the system shard, if there is one.
func (s *Service) Catalog() (catalog.Catalog, bool) {
	g, ok := s.o.Replicas.Group(shardmap.SystemShard)
	return catalog.New(systemReplica{g, s.o.Syncer}), ok
}

// systemReplica implements catalog.Replica.
type systemReplica struct {
	*group.Group
	syncer *maps.Syncer
}

func (r systemReplica) Leads() bool { return r.Status().Ready }

func (r systemReplica) Publish(ctx context.Context, m *shardmap.Map) { r.syncer.Spread(ctx, m) }
