package membership

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/membership/formation"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Phases of a node, as NodeStatus shows them.
const (
	PhaseUninitialized = "uninitialized"
	PhaseForming       = "forming"
	PhaseServing       = controller.PhaseServing
	PhaseRemoved       = "removed"
	PhaseStopping      = "stopping"
)

// Gossip finds the other nodes and tells them this node's cluster.
type Gossip interface {
	Members() []gossip.Member
	Join(addresses []string) (int, error)
	SetCluster(id string) error
}

// Options configure an Agent.
type Options struct {
	Self        shardmap.Node
	EtcdAddress string // it is added to the entry of Self
	NewestLevel int    // the highest cluster version that this node supports
	Identifies  bool   // every client needs a certificate or a token
	Copysets    bool   // a cluster that this node forms uses them
	Dir         *identity.Dir
	Maps        *maps.Holder
	Syncer      *maps.Syncer
	Replicas    *replicas.Local
	Registrar   *Registrar
	Seeds       *Seeds
	Gossip      Gossip
	Pool        *peers.Pool
	Addresses   *peers.AddressTable
	Network     *transport.Network
	Random      io.Reader
	Logger      *slog.Logger

	Catalog func() (catalog.Catalog, bool) // the local replica of the system shard, if any
	Changed *wake.Broadcast                // this node's membership, or the system shard's leader
	Fail    func(error)                    // stops the node
}

// Agent forms or joins a cluster on behalf of one node.
type Agent struct {
	o        Options
	member   *formation.Member
	removed  atomic.Bool
	stopping atomic.Bool
}

// NewAgent returns an agent. The caller runs its loops.
func NewAgent(o Options) *Agent {
	a := &Agent{o: o}
	a.member = formation.NewMember(o.Self.ID, o.Dir, formation.Hooks{
		Cluster:  o.Dir.ClusterID,
		Accepted: a.planAccepted,
		CreateReplica: func(ctx context.Context, rec shardmap.Record) error {
			return o.Replicas.Store().Create(ctx, []shardmap.Record{rec})
		},
		Started: a.clusterStarted,
	}, o.NewestLevel)
	return a
}

// Phase returns the node's phase.
func (a *Agent) Phase() string {
	switch {
	case a.stopping.Load():
		return PhaseStopping
	case a.removed.Load():
		return PhaseRemoved
	case a.o.Maps.Map() != nil:
		return PhaseServing
	case a.o.Dir.ClusterID() != "" || a.o.Dir.Plan() != nil:
		return PhaseForming
	}
	return PhaseUninitialized
}

// BeginStop enters the last phase.
func (a *Agent) BeginStop() { a.stopping.Store(true) }

// Close waits for a step of the formation that is in progress, and refuses later ones.
func (a *Agent) Close(ctx context.Context) { a.member.Close(ctx) }
