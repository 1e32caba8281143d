package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	jobRunning    = adminv1.DeleteJobState_DELETE_JOB_STATE_RUNNING
	jobRetryPause = 100 * time.Millisecond
	// minJobTimeout leaves each attempt more time than a node holds back the response to AwaitDeleteJob.
	minJobTimeout = 2 * time.Second
)

// jobClient calls admin.v1.DeleteJobs. Unlike a route, it needs no permission to view the cluster.
type jobClient struct {
	env   *cmdenv.Env
	conns admin.Pool
	next  int // the endpoint to ask
}

func withJobs(env *cmdenv.Env, do func(*jobClient) error) error {
	j := &jobClient{env: env, conns: admin.Pool{Cluster: env.Cluster}}
	defer j.conns.Close()
	return do(j)
}

func (j *jobClient) timeout() time.Duration { return max(j.env.Timeout, minJobTimeout) }

func (j *jobClient) request(id string) *adminv1.DeleteJobRequest {
	return &adminv1.DeleteJobRequest{ClusterId: j.env.Cluster.Target.ClusterID, Id: id}
}

// tryJob asks one endpoint, and turns to the next after an error. It reports whether the request was sent.
func tryJob[Q, R any](ctx context.Context, j *jobClient, method admin.Method[Q, R], req Q, effect wire.Sent) (resp R, sent bool, err error) {
	endpoints := j.env.Cluster.Target.Endpoints
	address := endpoints[j.next%len(endpoints)]
	conn, err := j.conns.Get(address)
	if err != nil {
		return resp, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, j.timeout()/2)
	defer cancel()
	var reached peer.Peer
	if resp, err = method(conn, ctx, req, grpc.Peer(&reached)); err == nil {
		return resp, true, nil
	}
	j.next++
	j.conns.Close() // or gRPC would wait before it connects again
	if sent = reached.Addr != nil; !sent {
		effect = wire.Unsent
	}
	err = wire.ErrorFromStatus(err, effect)
	return resp, sent, fmt.Errorf("%s: %w", address, err)
}

// isTransient includes a node that has yet to join, because the next endpoint may be a member.
func isTransient(err error) bool {
	return kverr.IsTransient(err) || errors.Is(err, kverr.NotInitialized)
}

// callJob retries until the timeout. All methods are safe to repeat.
func callJob[Q, R any](ctx context.Context, j *jobClient, method admin.Method[Q, R], req Q) (R, error) {
	for until := time.Now().Add(j.timeout()); ; {
		resp, _, err := tryJob(ctx, j, method, req, wire.Unsent)
		if !isTransient(err) || time.Now().After(until) || clock.Sleep(ctx, jobRetryPause) != nil {
			return resp, err
		}
	}
}

// start retries until the timeout, unless no endpoint can be reached. Only an error of kind OutcomeUnknown
// can mean that the job exists. An interrupt does not abandon a request, or a cancellation could overtake it.
func (j *jobClient) start(ctx context.Context, id string, spec *adminv1.DeleteJobSpec) (*adminv1.DeleteJob, error) {
	req := &adminv1.StartDeleteJobRequest{ClusterId: j.env.Cluster.Target.ClusterID, Id: id, Spec: spec}
	var last error
	var reached, inDoubt bool
	for tries, until := 1, time.Now().Add(j.timeout()); ctx.Err() == nil; tries++ {
		job, sent, err := tryJob(context.WithoutCancel(ctx), j, admin.Conn.StartDeleteJob, req, wire.MaybeSent)
		if err == nil {
			return job, nil
		}
		last, reached, inDoubt = err, reached || sent, inDoubt || errors.Is(err, kverr.OutcomeUnknown)
		unreachable := !reached && tries == len(j.env.Cluster.Target.Endpoints)
		if !isTransient(err) || unreachable || time.Now().After(until) || clock.Sleep(ctx, jobRetryPause) != nil {
			break
		}
	}
	if !inDoubt {
		return nil, cmp.Or(context.Cause(ctx), last)
	}
	if ctx.Err() != nil {
		if job, err := callJob(context.WithoutCancel(ctx), j, admin.Conn.CancelDeleteJob, j.request(id)); err == nil {
			return job, nil
		}
	}
	return nil, kverr.New(kverr.OutcomeUnknown, "delete job %s may have started; see kvctl job list: %v", id, last)
}

// await shows the progress of a job until it ends, or is stuck for the timeout. It returns its last state.
func (j *jobClient) await(ctx context.Context, job *adminv1.DeleteJob) (*adminv1.DeleteJob, error) {
	bar := j.env.Out.NewBar("deleting (job "+job.Id+")", int64(job.Slots), false)
	defer bar.Finish()
	bar.Add(int(job.SlotsDone))
	for progressed := time.Now(); job.State == jobRunning; {
		now, err := callJob(ctx, j, admin.Conn.AwaitDeleteJob, j.request(job.Id))
		if err != nil {
			return job, cmp.Or(context.Cause(ctx), err)
		}
		if now.Error == nil || now.Deleted != job.Deleted || now.SlotsDone != job.SlotsDone {
			progressed = time.Now()
		}
		bar.Add(int(now.SlotsDone) - int(job.SlotsDone))
		if job = now; time.Since(progressed) > j.timeout() {
			break
		}
	}
	return job, wire.ErrorFromProto(job.Error)
}

// conclude says what a user must know about a job that kvctl no longer waits for.
func (j *jobClient) conclude(job *adminv1.DeleteJob, err error) error {
	if err == nil {
		if job.Undercounted {
			j.env.Out.Note("the job is complete, but some deletes may not have been counted because of a failover")
		}
		return nil
	}
	when := "before the error"
	switch job.State {
	case jobRunning:
		when = "so far"
	case adminv1.DeleteJobState_DELETE_JOB_STATE_CANCELED:
		when = "before the job was canceled"
	}
	j.env.Out.Note("%s keys were deleted %s", health.DeleteJobOf(job).Count(), when)
	if job.State == jobRunning && !errors.Is(err, kverr.Conflict) {
		j.env.Out.Note("the job continues in the cluster; use kvctl job wait %s or kvctl job cancel %[1]s", job.Id)
	}
	return fmt.Errorf("delete job %s: %w", job.Id, err)
}
