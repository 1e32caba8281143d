package concurrency

import (
	"bytes"
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

// campaign fails if the candidate's key has gone while it waited. etcd would call it the leader.
func (s *server) campaign(ctx context.Context, req request) (proto.Message, error) {
	name, value := req.bytes("name"), req.bytes("value")
	p, joined, err := s.join(ctx, queueOf(name), req.int("lease"), value)
	if err != nil {
		return nil, err
	}
	if !joined.Succeeded && !bytes.Equal(joined.Responses[0].GetResponseRange().Kvs[0].Value, value) {
		if _, err := s.setValue(ctx, p, value); err != nil {
			s.leave(ctx, p)
			return nil, err
		}
	}
	if _, err := s.await(ctx, queueOf(name), p, errNotLeader); err != nil {
		return nil, err
	}
	return newMessage("CampaignResponse", joined.Header, newMessage("LeaderKey", name, p.key, p.revision, p.lease)), nil
}

func placeOf(req request) (*place, error) {
	leader, present := req.leader()
	if !present {
		return nil, errNeedsLeader
	}
	return &place{key: leader.bytes("key"), revision: leader.int("rev"), lease: leader.int("lease")}, nil
}

func (s *server) setValue(ctx context.Context, p *place, value []byte) (*pb.ResponseHeader, error) {
	res, err := s.kv.Txn(ctx, p.put(value))
	if err == nil && !res.Succeeded {
		err = errNotLeader
	}
	return res.GetHeader(), err
}

func (s *server) proclaim(ctx context.Context, req request) (proto.Message, error) {
	p, err := placeOf(req)
	if err != nil {
		return nil, err
	}
	if p.lease, err = s.leaseOrNew(ctx, p.lease); err != nil {
		return nil, err
	}
	header, err := s.setValue(ctx, p, req.bytes("value"))
	if err != nil {
		return nil, err
	}
	return newMessage("ProclaimResponse", header), nil
}

func (s *server) resign(ctx context.Context, req request) (proto.Message, error) {
	p, err := placeOf(req)
	if err != nil {
		return nil, err
	}
	res, err := s.kv.Txn(ctx, p.delete())
	if err != nil {
		return nil, err
	}
	return newMessage("ResignResponse", res.Header), nil
}

func (s *server) leader(ctx context.Context, req request) (proto.Message, error) {
	res, err := s.kv.Range(ctx, first(queueOf(req.bytes("name")), pb.RangeRequest_ASCEND))
	if err != nil {
		return nil, err
	}
	if len(res.Kvs) == 0 {
		return nil, errNoLeader
	}
	return newMessage("LeaderResponse", res.Header, res.Kvs[0]), nil
}

func (s *server) observe(_ any, stream grpc.ServerStream) error {
	req := newMessage("LeaderRequest")
	if err := stream.RecvMsg(req); err != nil {
		return err
	}
	o := observer{server: s, stream: stream, queue: queueOf(request{req.ProtoReflect()}.bytes("name"))}
	for {
		if err := o.followTerm(stream.Context()); err != nil {
			return err
		}
	}
}

// observer sends the leaders of one election, and their proclamations.
type observer struct {
	*server
	stream grpc.ServerStream
	queue  mvcc.Span
	last   *mvccpb.KeyValue // what it has sent last
}

// followTerm follows the present leader, or else the next, until its key is deleted.
func (o *observer) followTerm(ctx context.Context) error {
	res, err := o.kv.Range(ctx, first(o.queue, pb.RangeRequest_ASCEND))
	if err != nil {
		return err
	}
	span := o.queue
	var leader []byte
	if len(res.Kvs) > 0 {
		leader = res.Kvs[0].Key
		span = mvcc.Span{Key: leader}
		if err := o.send(ctx, res.Header.Revision, res.Kvs[0]); err != nil {
			return err
		}
	}
	return o.follow(ctx, span, res.Header.Revision, func(e *mvcc.Event) (bool, error) {
		if leader == nil {
			leader = e.KV.Key
		}
		switch {
		case !bytes.Equal(e.KV.Key, leader):
			return true, nil
		case e.KV.Version == 0:
			return false, nil
		}
		return true, o.send(ctx, e.KV.ModRevision, session.KeyValue(&e.KV))
	})
}

func (o *observer) send(ctx context.Context, revision int64, kv *mvccpb.KeyValue) error {
	if proto.Equal(kv, o.last) { // it was read again after a compaction
		return nil
	}
	o.last = kv
	caller := session.From(ctx)
	if err := caller.Authorize(ctx, access.Read, o.queue); err != nil {
		return err
	}
	return o.stream.SendMsg(newMessage("LeaderResponse", caller.Header(revision), kv))
}
