package kv

import (
	"context"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

// MaxRequestBytes bounds a write. It is etcd's default.
const MaxRequestBytes = 1536 << 10

// Server implements pb.KVServer.
type Server struct{ pb.UnimplementedKVServer }

// Range implements pb.KVServer.
func (Server) Range(ctx context.Context, req *pb.RangeRequest) (*pb.RangeResponse, error) {
	s := session.From(ctx)
	r, err := rangeOf(req)
	if err != nil {
		return nil, err
	}
	if err := authorize(ctx, s, r); err != nil {
		return nil, err
	}
	n := s.Namespace
	n.Serializable = req.Serializable
	n.Spread = true
	res, err := n.Range(ctx, r)
	if err != nil {
		return nil, err
	}
	return rangeResponse(s.Header(res.Revision), &res), nil
}

// RangeStream implements pb.KVServer. The last message has the header and the count.
func (Server) RangeStream(req *pb.RangeRequest, stream pb.KV_RangeStreamServer) error {
	ctx := stream.Context()
	s := session.From(ctx)
	r, err := rangeOf(req)
	switch {
	case err != nil:
		return err
	case r.Sorts():
		return status.Error(codes.Unimplemented, "RangeStream does not support custom sort orders")
	case r.Filters():
		return status.Error(codes.Unimplemented, "RangeStream does not support revision filters")
	}
	if err := authorize(ctx, s, r); err != nil {
		return err
	}
	scan := r.Scan()
	if scan.Limit > 0 && scan.Limit < math.MaxInt64 {
		scan.Limit = r.Limit
	}
	n := s.Namespace
	n.Serializable = req.Serializable
	n.Spread = true
	n.Memory = nil // it holds one page at a time
	var sent, count int64
	return n.Scan(ctx, scan, func(page *mvcc.Response) error {
		last := !page.More
		r.Shape(page)
		sent += int64(len(page.KVs))
		count += page.Count
		out := &pb.RangeResponse{Kvs: session.KeyValues(page.KVs)}
		if last {
			out.Header = s.Header(page.Revision)
			out.Count = count
			out.More = sent < count && !r.CountOnly
		} else if len(out.Kvs) == 0 {
			return nil
		}
		if err := authorize(ctx, s, r); err != nil {
			return err
		}
		return stream.Send(&pb.RangeStreamResponse{RangeResponse: out})
	})
}

// Put implements pb.KVServer.
func (Server) Put(ctx context.Context, req *pb.PutRequest) (*pb.PutResponse, error) {
	s := session.From(ctx)
	r, err := putOf(req)
	if err != nil {
		return nil, err
	}
	if err := admit(ctx, s, req, r); err != nil {
		return nil, err
	}
	res, err := s.Do(ctx, r)
	if err != nil {
		return nil, err
	}
	return putResponse(s.Header(res.Revision), &res), nil
}

// DeleteRange implements pb.KVServer.
func (Server) DeleteRange(ctx context.Context, req *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	s := session.From(ctx)
	r, err := deleteOf(req)
	if err != nil {
		return nil, err
	}
	if err := admit(ctx, s, req, r); err != nil {
		return nil, err
	}
	res, err := s.Delete(ctx, r)
	if err != nil {
		return nil, err
	}
	return deleteResponse(s.Header(res.Revision), &res), nil
}

// Txn implements pb.KVServer.
func (Server) Txn(ctx context.Context, req *pb.TxnRequest) (*pb.TxnResponse, error) {
	s := session.From(ctx)
	r, err := txnOf(req, maxTxnOps)
	if err != nil {
		return nil, err
	}
	if overlaps(r.Success) || overlaps(r.Failure) {
		return nil, rpctypes.ErrGRPCDuplicateKey
	}
	if err := admit(ctx, s, req, r); err != nil {
		return nil, err
	}
	linearizable := func(op *pb.RequestOp) bool { return !op.GetRequestRange().GetSerializable() }
	n := s.Namespace
	n.Serializable = !slices.ContainsFunc(req.Success, linearizable) && !slices.ContainsFunc(req.Failure, linearizable) &&
		len(req.Success)+len(req.Failure) > 0
	n.Spread = true
	res, err := n.Do(ctx, r)
	if err != nil {
		return nil, err
	}
	return txnResponse(s.Header(res.Revision), r, &res), nil
}

// Compact implements pb.KVServer.
func (Server) Compact(ctx context.Context, req *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	s := session.From(ctx)
	if err := s.Authorize(ctx, access.Write, mvcc.Everything); err != nil {
		return nil, err
	}
	res, err := s.Do(ctx, &mvcc.Compact{Revision: req.Revision})
	if err == nil && req.Physical {
		err = s.AwaitFreed(ctx, req.Revision)
	}
	if err != nil {
		return nil, err
	}
	return &pb.CompactionResponse{Header: s.Header(res.Revision)}, nil
}

// admit checks the size and the permissions of a request that may write, and audits its range deletes.
func admit(ctx context.Context, s *session.Session, req proto.Message, r mvcc.Request) error {
	if r.Effect() != mvcc.Reads && proto.Size(req) > MaxRequestBytes {
		return rpctypes.ErrGRPCRequestTooLarge
	}
	if err := authorize(ctx, s, r); err != nil {
		return err
	}
	auditRangeDeletes(ctx, s, r)
	return nil
}
