package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/auth/audit"
	"github.com/ringfort/ringfort/node/catalog"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file says how the table of who may do what is changed, and how nodes get it: from their
// replicas of the system shard, from whoever changes it, and beside the map.

// offerAccess takes a newer table.
func (n *Node) offerAccess(v *peerv1.VersionedAccess) {
	newer, err := n.access.Offer(v)
	if err != nil {
		n.log.Error("the new access table cannot be used; keeping the previous permissions", "version", v.GetVersion(), "error", err)
		return
	}
	if newer {
		n.limits.users.Configure(v.GetTable(), v.GetVersion())
		wake.Up(n.accessChanged)
	}
}

// saveRetry is how soon a local copy is saved again after a failure, such as a full disk.
const saveRetry = 5 * time.Second

// keepAccess stores a copy of each newer table: the node goes by it when it starts again.
func (n *Node) keepAccess(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.accessChanged:
		case <-retry:
		}
		held := n.access.Held()
		if err := n.dir.SaveAccess(held); err != nil {
			n.log.Warn("could not save a local copy of the access table", "error", err)
			retry = time.After(saveRetry)
			continue
		}
		retry = nil
		if held.GetVersion() == 0 {
			continue // nobody has ever given any
		}
		n.log.Info("applied a new access table", "version", held.GetVersion(), "mode", audit.ModeName(held.GetTable().GetMode()),
			"users", len(held.GetTable().GetUsers()))
	}
}

// OfferAccess implements peerv1.PeerServer.
func (s peerService) OfferAccess(_ context.Context, req *peerv1.OfferAccessRequest) (*peerv1.OfferAccessResponse, error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	s.n.offerAccess(req.GetAccess())
	if held := s.n.access.Held(); held.GetVersion() < req.GetAccess().GetVersion() {
		return nil, kverr.New(kverr.Format, "node %s cannot use version %d of the access table; see its log for the reason", s.n.self.Name, req.GetAccess().GetVersion())
	}
	return &peerv1.OfferAccessResponse{}, nil
}

// GetAccess implements adminv1.AdminServer.
func (s adminService) GetAccess(ctx context.Context, _ *adminv1.GetAccessRequest) (*adminv1.GetAccessResponse, error) {
	system, err := s.n.leadsSystemShard()
	if err != nil {
		return nil, err
	}
	held, err := readAccess(ctx, system)
	if err != nil {
		return nil, err
	}
	resp := &adminv1.GetAccessResponse{Table: held.GetTable(), Version: held.GetVersion()}
	nodes := s.n.maps.Map().Nodes()
	for i, answer := range s.n.askAll(ctx, nodes) {
		for _, refusal := range answer.GetRefusals() {
			refusal.NodeId, refusal.NodeName = string(nodes[i].ID), nodes[i].Name
			resp.Refusals = append(resp.Refusals, refusal)
		}
	}
	return resp, nil
}

func (n *Node) leadsSystemShard() (catalog.Catalog, error) {
	system, ok := n.systemShard()
	if !ok || !system.Leads() {
		return system, kverr.New(kverr.NotLeader, "node %s does not lead the system shard, which stores users and roles", n.self.Name)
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
func (s adminService) SetAccess(ctx context.Context, req *adminv1.SetAccessRequest) (*adminv1.SetAccessResponse, error) {
	n := s.n
	system, err := n.leadsSystemShard()
	if err != nil {
		return nil, err
	}
	if err := n.checkAccess(ctx, req.GetTable()); err != nil {
		return nil, err
	}
	err = system.Change(ctx, registry.AccessKey(), func(was replica.Value) ([]byte, error) {
		if was.Version != req.GetIfVersion() {
			return nil, kverr.New(kverr.CondFailed, "users or roles were changed concurrently: retry the command")
		}
		if err := n.auditAccessChange(ctx, was, req.GetTable()); err != nil {
			return nil, err
		}
		return registry.AccessEntry(req.GetTable()).Value, nil
	})
	if err != nil {
		return nil, err
	}
	// There may be a newer one by now, which has this one's changes.
	written, err := readAccess(ctx, system)
	if err != nil {
		return nil, kverr.New(kverr.OutcomeUnknown, "the change was committed, but this node cannot confirm that all nodes have applied it: %w", err)
	}
	n.log.Info("users or roles were changed", "by", access.From(ctx).Name(), "version", written.GetVersion())
	return &adminv1.SetAccessResponse{Version: written.GetVersion(), Behind: n.spreadAccess(ctx, written)}, nil
}

// checkAccess refuses a table that would not do what it says, or would lock out who writes it.
func (n *Node) checkAccess(ctx context.Context, table *adminv1.AccessTable) error {
	if err := feature.AccessControl.Require(n.maps.Map().Level()); err != nil {
		return err
	}
	for _, role := range table.GetRoles() {
		if !slices.Contains(role.GetRights(), adminv1.AccessRight_ACCESS_RIGHT_LEASE) {
			continue
		}
		if err := feature.CacheLeases.Require(n.maps.Map().Level()); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(table.GetRoles(), func(r *adminv1.AccessRole) bool { return len(r.GetDatabases()) > 0 }) {
		if err := feature.Databases.Require(n.maps.Map().Level()); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(table.GetUsers(), func(u *adminv1.AccessUser) bool { return u.GetLimits() != nil }) {
		if err := feature.UserLimits.Require(n.maps.Map().Level()); err != nil {
			return err
		}
	}
	if err := access.Validate(table); err != nil || table.GetMode() != adminv1.AccessMode_ACCESS_MODE_ENFORCE {
		return err
	}
	nodes := n.maps.Map().Nodes()
	var open []string
	for i, answer := range n.askAll(ctx, nodes) {
		if answer.NodeStatusResponse != nil && !answer.GetIdentifies() {
			open = append(open, nodes[i].Name)
		}
	}
	if len(open) > 0 {
		return kverr.New(kverr.Conflict, "permissions cannot be enforced while nodes accept unauthenticated clients: restart %s with --certs and without --certs-optional",
			strings.Join(open, ", "))
	}
	if caller := access.From(ctx); !access.May(table, caller, access.Grant) {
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
func (n *Node) spreadAccess(ctx context.Context, v *peerv1.VersionedAccess) (behind []*adminv1.AccessBehind) {
	n.offerAccess(v)
	nodes := n.otherNodes()
	req := &peerv1.OfferAccessRequest{ClusterId: n.clusterID(), Access: v}
	_, errs := fanout.Try(fanout.Bounded, nodes, func(node shardmap.Node) (*peerv1.OfferAccessResponse, error) {
		return n.pool.Peer(node.ID, statusTimeout, wire.Unsent).OfferAccess(ctx, req)
	})
	for i, err := range errs {
		if err != nil {
			behind = append(behind, &adminv1.AccessBehind{NodeId: string(nodes[i].ID), NodeName: nodes[i].Name, Reason: fmt.Sprint(err)})
		}
	}
	return behind
}
