package migrate

import (
	"context"
	"log/slog"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// CheckMembers returns an error of kind Format if the data directory needs the migration while another
// member runs below OldestLevel. It must precede the opening of the store, which cannot be undone.
func CheckMembers(ctx context.Context, dir *identity.Dir, dial peers.Dialer, logger *slog.Logger) error {
	saved, _ := dir.LoadMap() // maps.Holder.Load reports a damaged map
	if saved == nil || saved.GetLevel() >= shardmap.OldestLevel {
		return nil
	}
	pool := peers.NewPool(peers.Options{Addresses: new(peers.AddressTable), Dial: dial})
	defer pool.Close()
	refusals := fanout.Map(fanout.AtOnce, saved.GetNodes(), func(member *kvv1.NodeInfo) error {
		status, err := statusOf(ctx, pool.ToAddress(member.GetAddress(), peers.StatusTimeout, wire.Unsent))
		if err != nil || status.GetNode().GetId() != member.GetId() {
			return nil // it is stopped, or its streams will be refused
		}
		if status.GetStoredLevel() >= shardmap.OldestLevel {
			return nil
		}
		return tooOld(status)
	})
	for _, err := range refusals {
		if err != nil {
			return err
		}
	}
	logger.Warn("migrating the data directory, which cannot be undone",
		"from_cluster_version", max(saved.GetLevel(), shardmap.FirstLevel), "to_cluster_version", shardmap.OldestLevel)
	return nil
}

// CheckSeed returns an error of kind Format if a member of the cluster that this node is about to join runs
// below OldestLevel. That cluster would register the node for good. Any other error is temporary.
func CheckSeed(ctx context.Context, seed peers.Caller) error {
	status, err := statusOf(ctx, seed)
	if err != nil || status.GetStoredLevel() >= shardmap.OldestLevel {
		return err
	}
	// A new member has not stored the version of its cluster yet.
	fetched, err := peerv1.NewPeerClient(seed).FetchMap(ctx, &peerv1.FetchMapRequest{ClusterId: status.GetClusterId()})
	switch {
	case err != nil:
		return err
	case fetched.GetMap() == nil:
		return kverr.New(kverr.Unavailable, "cluster %s is still forming; try again", status.GetClusterId())
	case fetched.GetMap().GetLevel() < shardmap.OldestLevel:
		return tooOld(status)
	}
	return nil
}

func statusOf(ctx context.Context, node peers.Caller) (*adminv1.NodeStatusResponse, error) {
	return adminv1.NewAdminClient(node).NodeStatus(ctx, &adminv1.NodeStatusRequest{Brief: true})
}

func tooOld(status *adminv1.NodeStatusResponse) error {
	return kverr.New(kverr.Format, "node %s runs at cluster version %d, but this release needs %d: %s (docs/operate/upgrade.md#older-clusters)",
		status.GetNode().GetName(), max(status.GetStoredLevel(), shardmap.FirstLevel), shardmap.OldestLevel, feature.WaysForward)
}
