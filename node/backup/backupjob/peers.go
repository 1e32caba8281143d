package backupjob

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const callTimeout = 2 * time.Second

// method is one of the peer service.
type method[Response any] func(peerv1.BackupJobsClient, context.Context, *peerv1.BackupJobRequest, ...grpc.CallOption) (*Response, error)

func call[Response any](ctx context.Context, j *Job, node shardmap.NodeID, timeout time.Duration, m method[Response], entry *peerv1.BackupJob) (*Response, error) {
	remote := peerv1.NewBackupJobsClient(j.o.Pool.To(node, timeout, wire.MaybeSent))
	return m(remote, ctx, &peerv1.BackupJobRequest{ClusterId: j.o.Map().ClusterID(), Job: entry})
}

// callAll returns the responses of nodes in order, with nil for each that did not answer.
func callAll[Response any](ctx context.Context, j *Job, nodes []shardmap.Node, timeout time.Duration, m method[Response], entry *peerv1.BackupJob) []*Response {
	return callLimited(ctx, j, fanout.Bounded, nodes, timeout, m, entry)
}

// callLimited is callAll with a limit on the calls in progress.
func callLimited[Response any](ctx context.Context, j *Job, limit fanout.Limit, nodes []shardmap.Node, timeout time.Duration,
	m method[Response], entry *peerv1.BackupJob,
) []*Response {
	responses, errs := fanout.Try(limit, nodes, func(node shardmap.Node) (*Response, error) {
		return call(ctx, j, node.ID, timeout, m, entry)
	})
	if err := cmp.Or(errs...); err != nil {
		j.o.Logger.Info("a node did not answer a request about the backup schedule", "error", err)
	}
	return responses
}

// PeerService returns the service for other nodes.
func (j *Job) PeerService() peerv1.BackupJobsServer { return peerService{j: j} }

type peerService struct {
	peerv1.UnimplementedBackupJobsServer
	j *Job
}

func (s peerService) admit(req *peerv1.BackupJobRequest) error {
	return s.j.checkCluster(req.GetClusterId())
}

func (j *Job) checkCluster(id string) error {
	if m := j.o.Map(); m == nil || m.ClusterID() != id {
		return kverr.New(kverr.WrongCluster, "node %s does not serve cluster %s", j.o.Self.Short(), id)
	}
	return nil
}

// ReadBackupJob implements peerv1.BackupJobsServer.
func (s peerService) ReadBackupJob(ctx context.Context, req *peerv1.BackupJobRequest) (*peerv1.BackupJob, error) {
	if err := s.admit(req); err != nil {
		return nil, err
	}
	return s.j.read(ctx)
}

// SwapBackupJob implements peerv1.BackupJobsServer.
func (s peerService) SwapBackupJob(ctx context.Context, req *peerv1.BackupJobRequest) (*peerv1.BackupJob, error) {
	if err := s.admit(req); err != nil {
		return nil, err
	}
	runner := shardmap.NodeID(req.GetJob().GetRunner())
	if _, member := s.j.o.Map().Node(runner); runner != "" && !member {
		return nil, kverr.New(kverr.Conflict, "node %s cannot run backups, because it is not a member of the cluster", runner.Short())
	}
	return s.j.change(ctx, func(was *peerv1.BackupJob) (*peerv1.BackupJob, error) {
		if was.GetVersion() != req.GetJob().GetVersion() {
			return nil, kverr.New(kverr.CondFailed, "the backup schedule was changed concurrently")
		}
		return req.GetJob(), nil
	})
}

// CheckBackupJob implements peerv1.BackupJobsServer.
func (s peerService) CheckBackupJob(ctx context.Context, req *peerv1.BackupJobRequest) (*peerv1.CheckBackupJobResponse, error) {
	if err := s.admit(req); err != nil {
		return nil, err
	}
	resp := &peerv1.CheckBackupJobResponse{}
	if backup.CheckPublicKey(s.j.o.ToKey) == nil { // anything else may be a private key
		resp.ToKey = s.j.o.ToKey
	}
	if err := s.j.checkLocation(ctx, req.GetJob(), true); err != nil {
		resp.Problem = summary(err)
	}
	return resp, nil
}
