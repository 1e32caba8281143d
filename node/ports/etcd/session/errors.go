package session

import (
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
)

// etcd's clients recognize an error by its exact text.
var ofRefusal = map[mvcc.Refusal]error{
	mvcc.ErrCompacted:      rpctypes.ErrGRPCCompacted,
	mvcc.ErrFutureRevision: rpctypes.ErrGRPCFutureRev,
	mvcc.ErrKeyNotFound:    rpctypes.ErrGRPCKeyNotFound,
	mvcc.ErrKeyTooLarge:    status.Error(codes.InvalidArgument, "ringfort: "+mvcc.ErrKeyTooLarge.Error()),
	mvcc.ErrLeaseNotFound:  rpctypes.ErrGRPCLeaseNotFound,
	mvcc.ErrLeaseExists:    rpctypes.ErrGRPCLeaseExist,
	mvcc.ErrNoSpace:        rpctypes.ErrGRPCNoSpace,
}

var ofKind = map[kverr.Kind]error{
	kverr.NoSpace:         rpctypes.ErrGRPCNoSpace,
	kverr.Denied:          rpctypes.ErrGRPCPermissionDenied,
	kverr.Unauthenticated: rpctypes.ErrGRPCInvalidAuthToken,
	kverr.Overloaded:      rpctypes.ErrGRPCRequestTooManyRequests,
	kverr.NotLeader:       rpctypes.ErrGRPCNoLeader,
	kverr.Deadline:        rpctypes.ErrGRPCTimeout,
	kverr.OutcomeUnknown:  rpctypes.ErrGRPCTimeout,
}

// Error returns the status with which etcd would report an error. Services return their errors unchanged,
// and the port calls this.
func Error(err error) error {
	if refusal, refused := errors.AsType[mvcc.Refusal](err); refused && kverr.KindOf(err) != kverr.Deadline {
		if known := ofRefusal[refusal]; known != nil {
			return known
		}
		return status.Error(codes.FailedPrecondition, "ringfort: "+err.Error())
	}
	if _, typed := errors.AsType[*kverr.Error](err); !typed {
		return err
	}
	if known := ofKind[kverr.KindOf(err)]; known != nil {
		return known
	}
	return status.Error(codes.Unavailable, "ringfort: "+err.Error())
}
