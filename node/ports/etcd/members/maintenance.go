package members

import (
	"cmp"
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

// The release of etcd whose protocol is served. Clients choose features by it.
const (
	Version      = "3.7.5"
	MinorVersion = "3.7.0"
)

// noQuota is reported for a namespace without one. Monitors divide the size by it, and take 0 for a full database.
const noQuota = 1 << 50

// lastKnownTimeout bounds a read whose result is not essential.
const lastKnownTimeout = time.Second

// LastKnown returns the state of the caller's namespace as any replica has it, or the zero value and an error.
func LastKnown(ctx context.Context) (*mvcc.State, error) {
	n := session.From(ctx).Namespace
	n.Serializable = true
	ctx, cancel := context.WithTimeout(ctx, lastKnownTimeout)
	defer cancel()
	res, err := n.Do(ctx, &mvcc.Status{})
	if err != nil {
		return new(mvcc.State), err
	}
	return res.State, nil
}

// Status implements pb.MaintenanceServer. As in etcd, it answers without a leader too.
func (s *Server) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	caller := session.From(ctx)
	res := &pb.StatusResponse{Version: Version, StorageVersion: MinorVersion, DowngradeInfo: new(pb.DowngradeInfo)}
	var state *mvcc.State
	if shard := ShardOf(s.shards(), caller); s.cluster.Led(shard) {
		current, err := caller.Current(ctx)
		if err != nil {
			return nil, err
		}
		state = current.State
		if leader := s.cluster.Leader(shard.Shard).Node; leader != "" {
			res.Leader = ID(leader)
		}
	} else {
		state, _ = LastKnown(ctx) // the lack of a leader explains an error
		res.Errors = []string{rpctypes.ErrNoLeader.Error()}
	}
	res.Header = caller.Header(state.Revision)
	res.RaftTerm = res.Header.RaftTerm
	res.RaftIndex = uint64(state.Revision) // the index of the shard's log would go back when the namespace moves
	res.RaftAppliedIndex = res.RaftIndex
	res.DbSize = max(state.Bytes, 1) // etcdctl divides by it
	res.DbSizeInUse = res.DbSize
	res.DbSizeQuota = cmp.Or(state.Limits.MaxBytes, noQuota)
	for _, alarm := range s.Alarms(caller, state) {
		res.Errors = append(res.Errors, alarm.String())
	}
	return res, nil
}

// Alarms returns the alarms of a namespace. They follow their causes, so nobody has to disarm them.
func (s *Server) Alarms(caller *session.Session, state *mvcc.State) []*pb.AlarmMember {
	if state.Full() || s.cluster.DiskFull() && hosts(ShardOf(s.shards(), caller), caller.MemberID) {
		return []*pb.AlarmMember{{MemberID: caller.MemberID, Alarm: pb.AlarmType_NOSPACE}}
	}
	return nil
}

// Alarm implements pb.MaintenanceServer.
func (s *Server) Alarm(ctx context.Context, req *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	caller := session.From(ctx)
	current, err := caller.Current(ctx)
	if err != nil {
		return nil, err
	}
	res := &pb.AlarmResponse{Header: caller.Header(current.Revision)}
	if req.Alarm == pb.AlarmType_NONE || req.Alarm == pb.AlarmType_NOSPACE {
		res.Alarms = s.Alarms(caller, current.State)
	}
	switch {
	case req.Action == pb.AlarmRequest_ACTIVATE:
		return nil, status.Error(codes.Unimplemented, "ringfort: clients cannot raise alarms; set a quota with kvctl namespace limit")
	case req.Action == pb.AlarmRequest_DEACTIVATE && len(res.Alarms) > 0:
		return nil, status.Error(codes.FailedPrecondition, "ringfort: the alarm ends when there is space again; delete keys and compact, "+
			"raise the quota with kvctl namespace limit, or check the disks with kvctl cluster status")
	}
	return res, nil
}

// Defragment implements pb.MaintenanceServer. A namespace has no free pages that count toward its size, so
// what the caller wants is always the case.
func (s *Server) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	if err := session.From(ctx).Authorize(ctx, access.Write, mvcc.Everything); err != nil {
		return nil, err
	}
	return new(pb.DefragmentResponse), nil
}
