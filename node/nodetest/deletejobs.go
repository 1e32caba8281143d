package nodetest

import (
	"context"
	"crypto/rand"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
)

// DeleteByJob deletes a client.Keys of database 0 with a job, and waits until it has ended.
func (c *Cluster) DeleteByJob(ctx context.Context, keys interface{ Bounds() (from, to string) }) (*adminv1.DeleteJob, error) {
	from, to := keys.Bounds()
	job, err := c.StartDeleteJob(ctx, rand.Text(), &adminv1.DeleteJobSpec{Database: "0", From: []byte(from), To: []byte(to)})
	if err != nil {
		return nil, err
	}
	return c.AwaitDeleteJob(ctx, job.Id)
}

// StartDeleteJob tries the nodes in turn until one has started the job or ctx ends.
func (c *Cluster) StartDeleteJob(ctx context.Context, id string, spec *adminv1.DeleteJobSpec) (*adminv1.DeleteJob, error) {
	return c.askAboutJob(ctx, func(jobs adminv1.DeleteJobsClient) (*adminv1.DeleteJob, error) {
		return jobs.StartDeleteJob(ctx, &adminv1.StartDeleteJobRequest{Id: id, Spec: spec})
	})
}

// AwaitDeleteJob returns a job when it has ended, and an error unless it is done.
func (c *Cluster) AwaitDeleteJob(ctx context.Context, id string) (*adminv1.DeleteJob, error) {
	job, err := c.askAboutJob(ctx, func(jobs adminv1.DeleteJobsClient) (job *adminv1.DeleteJob, err error) {
		for err == nil && job.GetState() == adminv1.DeleteJobState_DELETE_JOB_STATE_RUNNING {
			job, err = jobs.AwaitDeleteJob(ctx, &adminv1.DeleteJobRequest{Id: id})
		}
		return job, err
	})
	if err != nil {
		return nil, err
	}
	return job, wire.ErrorFromProto(job.Error)
}

func (c *Cluster) askAboutJob(ctx context.Context, ask func(adminv1.DeleteJobsClient) (*adminv1.DeleteJob, error)) (*adminv1.DeleteJob, error) {
	for i := 0; ; i++ {
		conn := c.Conn(i % len(c.Servers))
		job, err := ask(adminv1.NewDeleteJobsClient(conn))
		conn.Close()
		if err == nil {
			return job, nil
		}
		if clock.Sleep(ctx, 5*pollEvery) != nil {
			return nil, fmt.Errorf("delete job: %w", err)
		}
	}
}
