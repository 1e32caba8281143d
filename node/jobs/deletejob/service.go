package deletejob

import (
	"cmp"
	"context"
	"regexp"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

var validID = regexp.MustCompile(`^[0-9A-Za-z-]{1,64}$`)

// Service implements adminv1.DeleteJobsServer. All fields are required.
type Service struct {
	adminv1.UnimplementedDeleteJobsServer
	Leaders Leaders
	Gate    *access.Gate
	Guard   *auth.Guard
}

// StartDeleteJob implements adminv1.DeleteJobsServer.
func (s Service) StartDeleteJob(ctx context.Context, req *adminv1.StartDeleteJobRequest) (*adminv1.DeleteJob, error) {
	if err := cmp.Or(s.admit(req.ClusterId), checkID(req.Id)); err != nil {
		return nil, err
	}
	keys, err := authorize(ctx, s.Guard, req.Spec)
	if err == nil && keys.From == "" && keys.To == "" && !req.Spec.All {
		err = kverr.New(kverr.Conflict, "a delete job without bounds would delete every key: if you intend that, set the field all, or use the current kvctl with --all")
	}
	if err == nil { // this verb only writes the audit log
		err = s.Guard.AuthorizeRange(database.With(ctx, keys.Database), kvserver.VerbDeleteRange, req.Spec.From, req.Spec.To)
	}
	if err != nil {
		return nil, err
	}
	return s.forwardOne(ctx, &peerv1.DeleteJobCall{Id: req.Id, Start: req.Spec})
}

// ListDeleteJobs implements adminv1.DeleteJobsServer.
func (s Service) ListDeleteJobs(ctx context.Context, req *adminv1.ListDeleteJobsRequest) (*adminv1.ListDeleteJobsResponse, error) {
	if err := s.admit(req.ClusterId); err != nil {
		return nil, err
	}
	return s.forward(ctx, &peerv1.DeleteJobCall{})
}

// AwaitDeleteJob implements adminv1.DeleteJobsServer.
func (s Service) AwaitDeleteJob(ctx context.Context, req *adminv1.DeleteJobRequest) (*adminv1.DeleteJob, error) {
	if err := cmp.Or(s.admit(req.ClusterId), checkID(req.Id)); err != nil {
		return nil, err
	}
	return s.forwardOne(ctx, &peerv1.DeleteJobCall{Id: req.Id})
}

// CancelDeleteJob implements adminv1.DeleteJobsServer.
func (s Service) CancelDeleteJob(ctx context.Context, req *adminv1.DeleteJobRequest) (*adminv1.DeleteJob, error) {
	if err := cmp.Or(s.admit(req.ClusterId), checkID(req.Id)); err != nil {
		return nil, err
	}
	s.Guard.AuditCancel(ctx, req)
	return s.forwardOne(ctx, &peerv1.DeleteJobCall{Id: req.Id, Cancel: true})
}

func (s Service) admit(cluster string) error {
	m := s.Leaders.Map()
	return checkCluster(m, cmp.Or(cluster, m.ClusterID()))
}

func checkID(id string) error {
	if !validID.MatchString(id) {
		return kverr.New(kverr.Invalid, "the ID of a delete job must have 1 to 64 letters, digits or hyphens")
	}
	return nil
}

func (s Service) forwardOne(ctx context.Context, call *peerv1.DeleteJobCall) (*adminv1.DeleteJob, error) {
	found, err := s.forward(ctx, call)
	if err != nil {
		return nil, err
	}
	if len(found.Jobs) == 0 {
		return nil, kverr.New(kverr.Conflict,
			"delete job %s is unknown: it may belong to another user, have ended long ago, or have been lost with the system shard; see kvctl job list", call.Id)
	}
	return found.Jobs[0], nil
}

// forward passes a call to the coordinator. It retries only what has certainly had no effect.
func (s Service) forward(ctx context.Context, call *peerv1.DeleteJobCall) (*adminv1.ListDeleteJobsResponse, error) {
	caller := access.From(ctx)
	call.ClusterId, call.User = s.Leaders.Map().ClusterID(), caller.Name()
	call.Operator = s.Gate.IsOperator(caller) || s.Gate.Held() != nil && !s.Gate.Enforces(caller)
	var found *adminv1.ListDeleteJobsResponse
	err := s.Leaders.call(ctx, shardmap.SystemArc.From, leaderTimeout(ctx), func(ctx context.Context, leader peerv1.DeleteJobsClient) (err error) {
		found, err = leader.Coordinate(ctx, call)
		return err
	})
	if leadersearch.Leaderless(err) {
		return nil, kverr.New(kverr.Unavailable, "a shard is unavailable; see kvctl cluster status: %v", err)
	}
	for _, job := range found.GetJobs() {
		if job.User != call.User && !s.Gate.MayReadAll(caller) {
			job.Spec = nil
		}
	}
	return found, err
}
