package forward

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/forward/stepstream"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
)

// Server serves the requests that other nodes forward.
type Server struct {
	Dir  *identity.Dir
	Maps *maps.Holder
	KV   *kvserver.Server
}

// asCaller returns the context of a forwarded request. The permissions are checked again, except on etcd
// namespaces: only the first node, which has checked them, knows the keys inside that a request is for.
func asCaller(ctx context.Context, user string) context.Context {
	return access.Checked(access.With(ctx, access.Forwarded(user)))
}

// Forward implements peerv1.PeerServer.
func (s *Server) Forward(ctx context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
	if err := s.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	if req.GetOperation() == nil {
		return nil, kverr.New(kverr.Invalid, "no operation to forward")
	}
	return &peerv1.ForwardResponse{Answer: s.KV.ServeOperation(asCaller(ctx, req.GetCaller()), req.GetOperation())}, nil
}

// ApplySteps implements peerv1.PeerServer.
func (s *Server) ApplySteps(stream peerv1.Peer_ApplyStepsServer) error {
	return stepstream.Serve(stream, s.Dir.CheckCluster, stepstream.WithBatches(s.KV.ServeStep, s.serveBatch))
}

// ForwardBatch implements peerv1.PeerServer.
func (s *Server) ForwardBatch(ctx context.Context, req *peerv1.ForwardBatchRequest) (*peerv1.ForwardBatchResponse, error) {
	deadline, limited := ctx.Deadline()
	if !limited {
		deadline = time.Now().Add(kvserver.DefaultTimeLeft)
	}
	if err := s.checkBatch(req); err != nil {
		return nil, err
	}
	return s.batchResponse(req, s.KV.ServeBatch(asCaller(ctx, req.Caller), req.Operations, deadline)), nil
}

// serveBatch serves a batch on the shared stream, where a large reply would delay all others.
func (s *Server) serveBatch(ctx context.Context, req *peerv1.ForwardBatchRequest, deadline time.Time) (*peerv1.ForwardBatchResponse, error) {
	if err := s.checkBatch(req); err != nil {
		return nil, err
	}
	answers, err := s.KV.ServeCheapBatch(asCaller(ctx, req.Caller), req.Operations, deadline)
	if err != nil {
		return nil, err
	}
	return s.batchResponse(req, answers), nil
}

func (s *Server) checkBatch(req *peerv1.ForwardBatchRequest) error {
	if err := s.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return err
	}
	if len(req.GetOperations()) == 0 {
		return kverr.New(kverr.Invalid, "no operations to forward")
	}
	return nil
}

func (s *Server) batchResponse(req *peerv1.ForwardBatchRequest, answers []*kvv1.Answer) *peerv1.ForwardBatchResponse {
	response := &peerv1.ForwardBatchResponse{Answers: answers}
	if leader := s.KV.Leader(executor.ShardOf(s.Maps.Map(), req.Operations[0])); leader.Node != "" {
		response.Leader = wire.HintToProto(leader)
	}
	return response
}
