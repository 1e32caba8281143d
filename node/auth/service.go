package auth

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// AccessService serves the calls that read, change and distribute the access table.
type AccessService struct {
	Self    shardmap.Node
	Dir     *identity.Dir
	Maps    *maps.Holder
	Guard   *Guard
	Table   *Table
	Pool    *peers.Pool
	Logger  *slog.Logger
	Catalog func() (catalog.Catalog, bool) // the local replica of the system shard, if any
	Poll    func(context.Context, []shardmap.Node) []peers.Status
	// OtherNamespaces reports whether the cluster has an etcd namespace other than the default one.
	OtherNamespaces func(context.Context) (bool, error)
}

// OfferAccess implements peerv1.PeerServer.
func (s *AccessService) OfferAccess(_ context.Context, req *peerv1.OfferAccessRequest) (*peerv1.OfferAccessResponse, error) {
	if err := s.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	s.Table.Offer(req.GetAccess())
	if held := s.Table.Held(); held.GetVersion() < req.GetAccess().GetVersion() {
		return nil, kverr.New(kverr.Format, "node %s cannot use version %d of the access table; see its log for the reason", s.Self.Name, req.GetAccess().GetVersion())
	}
	return &peerv1.OfferAccessResponse{}, nil
}

// GetAccess implements adminv1.AdminServer.
func (s *AccessService) GetAccess(ctx context.Context, _ *adminv1.GetAccessRequest) (*adminv1.GetAccessResponse, error) {
	system, err := s.leadsSystemShard()
	if err != nil {
		return nil, err
	}
	held, err := readAccess(ctx, system)
	if err != nil {
		return nil, err
	}
	resp := &adminv1.GetAccessResponse{Table: held.GetTable(), Version: held.GetVersion()}
	nodes := s.Maps.Map().Nodes()
	for i, answer := range s.Poll(ctx, nodes) {
		for _, refusal := range answer.GetRefusals() {
			refusal.NodeId, refusal.NodeName = string(nodes[i].ID), nodes[i].Name
			resp.Refusals = append(resp.Refusals, refusal)
		}
	}
	return resp, nil
}

func (s *AccessService) leadsSystemShard() (catalog.Catalog, error) {
	system, ok := s.Catalog()
	if !ok || !system.Leads() {
		return system, kverr.New(kverr.NotLeader, "node %s does not lead the system shard, which stores users and roles", s.Self.Name)
	}
	return system, nil
}

// readAccess reads the table linearizably.
func readAccess(ctx context.Context, system catalog.Catalog) (*peerv1.VersionedAccess, error) {
	v, err := system.Get(ctx, registry.AccessKey())
	if err != nil || !v.Found {
		return &peerv1.VersionedAccess{Table: &adminv1.AccessTable{}}, err
	}
	return registry.AccessOf(v.Data, v.Version)
}

// SetAccess implements adminv1.AdminServer.
func (s *AccessService) SetAccess(ctx context.Context, req *adminv1.SetAccessRequest) (*adminv1.SetAccessResponse, error) {
	system, err := s.leadsSystemShard()
	if err != nil {
		return nil, err
	}
	if err := s.checkAccess(ctx, req.GetTable()); err != nil {
		return nil, err
	}
	err = system.Change(ctx, registry.AccessKey(), func(was replica.Value) ([]byte, error) {
		if was.Version != req.GetIfVersion() {
			return nil, kverr.New(kverr.CondFailed, "users or roles were changed concurrently: retry the command")
		}
		table, err := s.withDeletions(was, req.GetTable())
		if err != nil {
			return nil, err
		}
		if err := s.requireNamespaces(ctx, was, table); err != nil {
			return nil, err
		}
		if err := s.checkLockout(ctx, table); err != nil {
			return nil, err
		}
		if err := s.Guard.auditAccessChange(ctx, was, table); err != nil {
			return nil, err
		}
		return registry.AccessEntry(table).Value, nil
	})
	if err != nil {
		return nil, err
	}
	// There may be a newer one by now, which has this one's changes.
	written, err := readAccess(ctx, system)
	if err != nil {
		return nil, kverr.New(kverr.OutcomeUnknown, "the change was committed, but this node cannot confirm that all nodes have applied it: %w", err)
	}
	s.Logger.Info("users or roles were changed", "by", access.From(ctx).Name(), "version", written.GetVersion())
	return &adminv1.SetAccessResponse{Version: written.GetVersion(), Behind: s.spreadAccess(ctx, written)}, nil
}

// withDeletions returns a copy of a table that also records which users have been deleted.
func (s *AccessService) withDeletions(was replica.Value, requested *adminv1.AccessTable) (*adminv1.AccessTable, error) {
	stored := new(peerv1.VersionedAccess)
	if was.Found {
		var err error
		if stored, err = registry.AccessOf(was.Data, was.Version); err != nil {
			return nil, err
		}
	}
	table := new(adminv1.AccessTable)
	proto.Merge(table, requested)
	access.RecordDeletions(stored.GetTable(), table, s.Guard.o.Clock.WallMicros())
	return table, access.Validate(table)
}

// checkAccess refuses a table that would not do what it says.
func (s *AccessService) checkAccess(ctx context.Context, table *adminv1.AccessTable) error {
	if s.Maps.Map() == nil {
		return kvserver.ErrNotInitialized
	}
	if role := s.Maps.Map().Site().Role; role != shardmap.Primary {
		return kverr.New(kverr.Conflict, "change users and roles on the primary; the role of this cluster is %s", role)
	}
	// The deletions are checked once they are merged, and make room if the table is full.
	own := &adminv1.AccessTable{Mode: table.GetMode(), Users: table.GetUsers(), Roles: table.GetRoles()}
	if err := access.Validate(own); err != nil || table.GetMode() != adminv1.AccessMode_ACCESS_MODE_ENFORCE {
		return err
	}
	nodes := s.Maps.Map().Nodes()
	var open []string
	for i, answer := range s.Poll(ctx, nodes) {
		if answer.NodeStatusResponse != nil && !answer.GetIdentifies() {
			open = append(open, nodes[i].Name)
		}
	}
	if len(open) > 0 {
		return kverr.New(kverr.Conflict, "permissions cannot be enforced while nodes accept unauthenticated clients: restart %s with --certs and without --certs-optional",
			strings.Join(open, ", "))
	}
	return nil
}

// checkLockout refuses a table that would lock out who writes it.
func (s *AccessService) checkLockout(ctx context.Context, table *adminv1.AccessTable) error {
	if caller := access.From(ctx); s.Guard.o.Gate.WouldEnforce(table, caller) && !access.May(table, caller, access.Grant) {
		return kverr.New(kverr.Conflict, "this change would lock you out, because %s would lack the grant permission: use the certificate of %s (kvctl --certs certs/%s)",
			called(caller), access.Root, access.Root)
	}
	return nil
}

func called(caller *access.Caller) string {
	if caller.Name() == "" {
		return "an unauthenticated client"
	}
	return "user " + caller.Name()
}

// spreadAccess gives all nodes a table, and returns those that have not said that they go by it.
func (s *AccessService) spreadAccess(ctx context.Context, v *peerv1.VersionedAccess) (behind []*adminv1.AccessBehind) {
	s.Table.Offer(v)
	nodes := s.Maps.Others(s.Self.ID)
	req := &peerv1.OfferAccessRequest{ClusterId: s.Dir.ClusterID(), Access: v}
	_, errs := fanout.Try(fanout.Bounded, nodes, func(node shardmap.Node) (*peerv1.OfferAccessResponse, error) {
		return s.Pool.Peer(node.ID, peers.StatusTimeout, wire.Unsent).OfferAccess(ctx, req)
	})
	for i, err := range errs {
		if err != nil {
			behind = append(behind, &adminv1.AccessBehind{NodeId: string(nodes[i].ID), NodeName: nodes[i].Name, Reason: fmt.Sprint(err)})
		}
	}
	return behind
}
