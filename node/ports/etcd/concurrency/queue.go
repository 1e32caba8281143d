package concurrency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

const (
	// defaultTTL is that of the lease for a caller who names none, in seconds.
	defaultTTL = 60
	// leaveTimeout bounds the removal of a caller who has stopped waiting. Its lease is the last resort.
	leaveTimeout = 3 * time.Second
)

// place is one key of a queue.
type place struct {
	key      []byte
	revision int64 // of its creation
	lease    int64
	// mayHold says that an earlier call has taken the place, and may have been told that it is the first.
	mayHold bool
}

func queueOf(name []byte) mvcc.Span {
	return mvcc.Span{Key: slices.Concat(name, []byte{'/'}), End: slices.Concat(name, []byte{'/' + 1})}
}

// first reads the key of a queue that comes first in an order of creation.
func first(queue mvcc.Span, order pb.RangeRequest_SortOrder) *pb.RangeRequest {
	return &pb.RangeRequest{Key: queue.Key, RangeEnd: queue.End, SortTarget: pb.RangeRequest_CREATE, SortOrder: order, Limit: 1}
}

// ifHeld runs an operation if the key has the place's revision, which is 0 for an absent key.
func (p *place) ifHeld(then *pb.RequestOp) *pb.TxnRequest {
	held := &pb.Compare{Key: p.key, Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{CreateRevision: p.revision}}
	return &pb.TxnRequest{Compare: []*pb.Compare{held}, Success: []*pb.RequestOp{then}}
}

func (p *place) put(value []byte) *pb.TxnRequest {
	return p.ifHeld(&pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: p.key, Value: value, Lease: p.lease}}})
}

func (p *place) delete() *pb.TxnRequest {
	return p.ifHeld(&pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: p.key}}})
}

func (s *server) leaseOrNew(ctx context.Context, id int64) (int64, error) {
	if id != 0 {
		return id, nil
	}
	granted, err := s.leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: defaultTTL})
	return granted.GetID(), err
}

// join takes a place at the end of a queue. If the lease has one already, the response has that key instead.
func (s *server) join(ctx context.Context, queue mvcc.Span, lease int64, value []byte) (*place, *pb.TxnResponse, error) {
	if err := session.From(ctx).Authorize(ctx, access.Read, queue); err != nil {
		return nil, nil, err
	}
	lease, err := s.leaseOrNew(ctx, lease)
	if err != nil {
		return nil, nil, err
	}
	p := &place{key: fmt.Appendf(nil, "%s%x", queue.Key, lease), lease: lease}
	txn := p.put(value)
	txn.Failure = []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: p.key}}}}
	res, err := s.kv.Txn(ctx, txn)
	if err != nil {
		return nil, nil, err
	}
	p.revision = res.Header.Revision
	if !res.Succeeded {
		p.mayHold = true
		p.revision = res.Responses[0].GetResponseRange().Kvs[0].CreateRevision
	}
	return p, res, nil
}

// await returns once a place is the first, and gives it up if it cannot wait for that. If the place has gone
// meanwhile, the error is lost.
func (s *server) await(ctx context.Context, queue mvcc.Span, p *place, lost error) (*pb.ResponseHeader, error) {
	var own *pb.RangeResponse
	err := s.awaitPredecessors(ctx, queue, p)
	if err == nil {
		own, err = s.kv.Range(ctx, &pb.RangeRequest{Key: p.key, KeysOnly: true})
	}
	switch {
	case err != nil:
		s.leave(ctx, p)
		return nil, err
	case len(own.Kvs) == 0 || own.Kvs[0].CreateRevision != p.revision:
		return nil, lost
	}
	return own.Header, nil
}

// leave keeps a place that may hold the lock, because a failed call must not release it.
func (s *server) leave(ctx context.Context, p *place) {
	if p.mayHold {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	_, _ = s.kv.Txn(ctx, p.delete()) // the caller gets the error that has ended its wait
}

// awaitPredecessors watches only the nearest one, so that a release wakes one caller.
func (s *server) awaitPredecessors(ctx context.Context, queue mvcc.Span, p *place) error {
	nearest := first(queue, pb.RangeRequest_DESCEND)
	nearest.MaxCreateRevision = p.revision - 1
	nearest.KeysOnly = true
	for {
		res, err := s.kv.Range(ctx, nearest)
		if err != nil || len(res.Kvs) == 0 {
			return err
		}
		p.mayHold = false
		exists := func(e *mvcc.Event) (bool, error) { return e.KV.Version != 0, nil }
		if err := s.follow(ctx, mvcc.Span{Key: res.Kvs[0].Key}, res.Header.Revision, exists); err != nil {
			return err
		}
	}
}

// follow passes on the events after a revision while visit wants more. It also returns nil if they have been
// compacted, since its callers read the queue again anyway.
func (s *server) follow(ctx context.Context, span mvcc.Span, after int64, visit func(*mvcc.Event) (more bool, _ error)) error {
	for e, err := range s.watches.Events(ctx, session.From(ctx).Namespace, span, after+1) {
		if errors.Is(err, mvcc.ErrCompacted) {
			return nil
		}
		if err != nil {
			return err
		}
		if more, err := visit(e); err != nil || !more {
			return err
		}
	}
	return ctx.Err()
}
