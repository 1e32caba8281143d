package concurrency

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

func (s *server) lock(ctx context.Context, req request) (proto.Message, error) {
	queue := queueOf(req.bytes("name"))
	p, _, err := s.join(ctx, queue, req.int("lease"), nil)
	if err != nil {
		return nil, err
	}
	header, err := s.await(ctx, queue, p, errExpired)
	if err != nil {
		return nil, err
	}
	return newMessage("LockResponse", header, p.key), nil
}

func (s *server) unlock(ctx context.Context, req request) (proto.Message, error) {
	res, err := s.kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: req.bytes("key")})
	if err != nil {
		return nil, err
	}
	return newMessage("UnlockResponse", res.Header), nil
}
