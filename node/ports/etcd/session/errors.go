package session

import (
	"cmp"
	"context"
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
	kverr.WrongShard:      rpctypes.ErrGRPCLeaderChanged,
	kverr.Closed:          rpctypes.ErrGRPCStopped,
	kverr.Deadline:        rpctypes.ErrGRPCTimeout,
	kverr.OutcomeUnknown:  rpctypes.ErrGRPCTimeout,
}

// codeOfKind is for the errors that keep their own text. Clients retry reads and streams on another node after
// Unavailable, and report the other codes at once. A kind that is in neither table is a bug.
var codeOfKind = map[kverr.Kind]codes.Code{
	kverr.Unavailable:    codes.Unavailable,
	kverr.NotInitialized: codes.Unavailable,
	kverr.WrongCluster:   codes.Unavailable, // the client may have the primary among its endpoints
	kverr.Expired:        codes.Unavailable,
	kverr.StaleDuplicate: codes.Unavailable,
	kverr.Compacted:      codes.Unavailable, // the change history, from which etcd's revisions are independent
	kverr.Conflict:       codes.FailedPrecondition,
	kverr.Format:         codes.FailedPrecondition,
	kverr.Invalid:        codes.InvalidArgument,
	kverr.TooLarge:       codes.InvalidArgument,
}

var errOverBudget = status.Error(codes.InvalidArgument, "ringfort: the transaction reads or changes too much for one step, and was not applied; "+
	"divide it, or send its large ranges and deletions as requests of their own")

// Error returns the status with which etcd would report an error. Services return their errors unchanged,
// and the port calls this.
func Error(err error) error {
	kind := kverr.KindOf(err)
	if refusal, refused := errors.AsType[mvcc.Refusal](err); refused {
		return ofRefused(refusal, kind, err)
	}
	if _, typed := errors.AsType[*kverr.Error](err); !typed {
		if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
			return status.FromContextError(err).Err()
		}
		return err
	}
	if known := ofKind[kind]; known != nil {
		return known
	}
	if kind == kverr.TxnTooLarge {
		return errOverBudget
	}
	return status.Error(cmp.Or(codeOfKind[kind], codes.Internal), "ringfort: "+err.Error())
}

func ofRefused(refusal mvcc.Refusal, kind kverr.Kind, err error) error {
	switch {
	case kind == kverr.OutcomeUnknown:
		return rpctypes.ErrGRPCTimeout
	case refusal == mvcc.ErrUnready:
		return status.Error(codes.Unavailable, "ringfort: "+err.Error()+"; retry")
	case ofRefusal[refusal] != nil:
		return ofRefusal[refusal]
	}
	return status.Error(codes.FailedPrecondition, "ringfort: "+err.Error())
}
