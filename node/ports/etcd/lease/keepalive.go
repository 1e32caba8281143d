package lease

import (
	"cmp"
	"context"
	"errors"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

// maxWaiting bounds the renewals that wait on one stream. Flow control holds back further ones.
const maxWaiting = 512

// LeaseKeepAlive implements pb.LeaseServer. Renewals that wait share a call to the leader, and are answered
// in order. Those before the end of the client's side are still answered.
func (l Server) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	waiting := make(chan int64, maxWaiting)
	var receiveErr error
	go func() { // only the return of this function can end its Recv, so that cannot wait for it
		defer close(waiting)
		receiveErr = receive(ctx, stream, waiting)
	}()
	for id := range waiting {
		ids := []int64{id}
		for range len(waiting) {
			ids = append(ids, <-waiting)
		}
		if err := l.renew(ctx, stream, ids); err != nil {
			return err
		}
	}
	return receiveErr
}

func receive(ctx context.Context, stream pb.Lease_LeaseKeepAliveServer, waiting chan<- int64) error {
	for {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		select {
		case waiting <- req.ID:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// renew answers the renewals before the first that is denied. An unknown lease gets the TTL 0.
func (l Server) renew(ctx context.Context, stream pb.Lease_LeaseKeepAliveServer, ids []int64) error {
	s := session.From(ctx)
	access.From(ctx).Usage.Exempt(ctx) // a refusal would cost the client its leases (UL3)
	var denied error
	for i, id := range ids {
		if denied = authorize(ctx, s, access.Write, id); denied != nil {
			ids = ids[:i]
			break
		}
	}
	if len(ids) == 0 {
		return denied
	}
	times, err := l.Timers.Check(ctx, s.Namespace, ids, true)
	for i := 0; err == nil && i < len(ids); i++ {
		err = stream.Send(&pb.LeaseKeepAliveResponse{Header: s.Header(times.Revision), ID: ids[i], TTL: times.Leases[i].GrantedSeconds})
	}
	return cmp.Or(err, denied)
}
