package backupjob

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// cluster implements backup.Cluster over the connections between nodes.
type cluster struct {
	backup.Remote
	r *runner
}

func (r *runner) cluster() cluster {
	return cluster{r: r, Remote: func(ctx context.Context, of *adminv1.CutShard) (adminv1.AdminClient, error) {
		conn, err := r.o.Pool.Conn(ctx, shardmap.NodeID(of.GetNodeId()))
		return adminv1.NewAdminClient(conn), err
	}}
}

// Cut implements backup.Cluster. It first releases the previous snapshot, which excludes a new one
// if its runner has died or a node has missed its end.
func (c cluster) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	if _, previous := c.r.report(); len(previous) > 0 {
		c.End(previous)
	}
	ctx, cancel := context.WithTimeout(ctx, backup.CutTimeout)
	defer cancel()
	if err := c.checkLeaders(ctx); err != nil {
		return nil, err
	}
	cut, err := c.r.o.Cuts.CreateCut(ctx, &adminv1.CreateCutRequest{})
	if err == nil {
		c.r.update(func(*adminv1.BackupProgress) { c.r.cut = cut.GetCut() })
	}
	return cut, err
}

// checkLeaders keeps retries during an outage from pausing the writes of the healthy shards.
func (c cluster) checkLeaders(ctx context.Context) error {
	status, err := c.r.o.Status(ctx, &adminv1.ClusterStatusRequest{})
	for _, shard := range status.GetShards() {
		if !shard.GetReady() {
			return kverr.New(kverr.Unavailable, "shard %d has no reachable leader", shard.GetRecord().GetShard())
		}
	}
	return err
}

// End implements backup.Cluster.
func (c cluster) End(cut []byte) {
	_, _ = c.r.o.Cuts.EndCut(context.Background(), &adminv1.EndCutRequest{Cut: cut}) // it logs the nodes that fail
}
