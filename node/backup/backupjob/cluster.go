package backupjob

import (
	"context"
	"errors"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// cluster has the methods of backup.Cluster other than Cut, over the connections between nodes.
type cluster struct {
	writing.Remote
	j *Job
}

func (j *Job) cluster() cluster {
	return cluster{j: j, Remote: func(ctx context.Context, of *adminv1.CutShard) (adminv1.AdminClient, error) {
		conn, err := j.o.Pool.Conn(ctx, shardmap.NodeID(of.GetNodeId()))
		return adminv1.NewAdminClient(conn), err
	}}
}

func (c cluster) takeCut(ctx context.Context, req *adminv1.CreateCutRequest) (*adminv1.CreateCutResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, writing.CutTimeout)
	defer cancel()
	if err := c.checkLeaders(ctx); err != nil {
		return nil, err
	}
	return c.j.o.Cuts.CreateCut(ctx, req)
}

// checkLeaders keeps retries during an outage from pausing the writes of the healthy shards.
func (c cluster) checkLeaders(ctx context.Context) error {
	status, err := c.j.o.Status(ctx, &adminv1.ClusterStatusRequest{})
	for _, shard := range status.GetShards() {
		if !shard.GetReady() {
			return kverr.New(kverr.Unavailable, "shard %d has no reachable leader", shard.GetRecord().GetShard())
		}
	}
	return err
}

// End implements backup.Cluster.
func (c cluster) End(cut []byte) {
	_, _ = c.j.o.Cuts.EndCut(context.Background(), &adminv1.EndCutRequest{Cut: cut}) // it logs the nodes that fail
}

// scheduledCluster implements backup.Cluster for the schedule.
type scheduledCluster struct {
	cluster
	r *runner
}

func (r *runner) cluster() scheduledCluster { return scheduledCluster{r.Job.cluster(), r} }

// Cut implements backup.Cluster. It first releases the previous snapshot, which excludes a new one
// if its runner has died or a node has missed its end.
func (c scheduledCluster) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	if _, previous := c.r.report(); len(previous) > 0 {
		c.End(previous)
	}
	cut, err := c.takeCut(ctx, &adminv1.CreateCutRequest{})
	if err == nil {
		c.r.update(func(*adminv1.BackupProgress) { c.r.cut = cut.GetCut() })
	}
	return cut, err
}

// requestedCluster implements backup.Cluster for a request.
type requestedCluster struct {
	cluster
	r *request
}

// Cut implements backup.Cluster. It waits for the end of another backup, of a restore or of an election.
func (c requestedCluster) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	began := time.Now()
	for try := 1; ; try++ {
		cut, err := c.takeCut(ctx, &adminv1.CreateCutRequest{AllowReplaced: c.r.req.GetAllowReplaced()})
		passes := errors.Is(err, kverr.Conflict) || errors.Is(err, kverr.Unavailable)
		if !passes || time.Since(began) >= micros(c.r.req.GetWaitUs()) {
			return cut, err
		}
		if try == 1 {
			c.r.note("waiting: %v", err)
		}
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return nil, err
		}
	}
}
