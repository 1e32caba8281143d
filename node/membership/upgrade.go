package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/shardmap"
)

// FinishUpgrade implements adminv1.AdminServer.
func (r *Registrar) FinishUpgrade(ctx context.Context, req *adminv1.FinishUpgradeRequest) (*adminv1.FinishUpgradeResponse, error) {
	if without := req.GetWithout(); len(without) > 0 {
		if err := r.o.Cluster.Confirm(ctx, views.Skipped(without)); err != nil {
			return nil, err
		}
	}
	was, err := r.finishUpgrade(ctx, req.GetWithout())
	if err != nil {
		return nil, err
	}
	return &adminv1.FinishUpgradeResponse{Level: uint32(max(was, r.o.NewestLevel)), Was: uint32(was)}, nil
}

// finishUpgrade raises the cluster's level to the highest that this node knows, once all
// nodes of the registry know it, and returns the one before.
func (r *Registrar) finishUpgrade(ctx context.Context, without []string) (was int, err error) {
	system, ok := r.o.Catalog()
	if !ok || !system.Leads() {
		return 0, kverr.New(kverr.NotLeader, "node %s does not lead the system shard, which stores the cluster version", r.o.Self.Name)
	}
	// No older node registers between the question and the answer.
	select {
	case r.registering <- struct{}{}:
		defer func() { <-r.registering }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	m, err := system.AppliedMap()
	if err != nil {
		return 0, err
	}
	if m.Level() >= r.o.NewestLevel {
		return m.Level(), nil
	}
	if m.Level() < shardmap.OldestLevel { // a higher version would skip the migration
		return 0, kverr.New(kverr.Unavailable, "the cluster is still being migrated to cluster version %d: see the log of node %s, and try again",
			shardmap.OldestLevel, r.o.Self.Name)
	}
	nodes := slices.DeleteFunc(slices.Clone(m.Nodes()), func(node shardmap.Node) bool { return slices.Contains(without, string(node.ID)) })
	var behind []string
	for i, answer := range r.o.Cluster.Poll(ctx, nodes) {
		switch {
		case answer.NodeStatusResponse == nil:
			behind = append(behind, fmt.Sprintf("%s is unreachable (%s)", nodes[i].Name, answer.Problem))
		case int(answer.GetNewestLevel()) < r.o.NewestLevel:
			behind = append(behind, fmt.Sprintf("%s runs an older release (%s)", nodes[i].Name, answer.GetVersion()))
		}
	}
	if len(behind) > 0 {
		return 0, kverr.New(kverr.Conflict, "the cluster version remains %d because not all nodes have confirmed that they support cluster version %d: %s",
			m.Level(), r.o.NewestLevel, strings.Join(behind, "; "))
	}
	r.o.Logger.Info("the upgrade is finished", "cluster_version", r.o.NewestLevel, "was", m.Level(), "without", without)
	return m.Level(), system.Write(ctx, []registry.Entry{registry.LevelEntry(r.o.NewestLevel)})
}
