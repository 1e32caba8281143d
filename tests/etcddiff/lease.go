package etcddiff

import (
	"context"
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ringfort/ringfort/internal/clock"
)

const (
	// longTTL is more seconds than a run takes.
	longTTL = 100_000
	// maxTTL is etcd's limit.
	maxTTL = 9_000_000_000
)

func (r *run) useLease() {
	id := r.leaseID()
	if r.oneIn(20) {
		id = 0
	}
	switch n := r.IntN(20); {
	case n < 1 || n < 8 && id == 0:
		r.grantBriefly(&pb.LeaseGrantRequest{ID: pick[int64](r, 0, 77), TTL: pick[int64](r, math.MinInt64, -1, 0, 1, 2, 3, longTTL)})
	case n < 8:
		r.call(grantCall, &pb.LeaseGrantRequest{ID: id, TTL: pick[int64](r, longTTL, 2*longTTL, 3*longTTL, maxTTL, maxTTL+1)})
	case n < 10:
		r.call(revokeCall, &pb.LeaseRevokeRequest{ID: id})
	case n < 13:
		r.call(keepAliveCall, &pb.LeaseKeepAliveRequest{ID: id})
	case n < 18:
		r.call(timeToLiveCall, &pb.LeaseTimeToLiveRequest{ID: id, Keys: !r.oneIn(4)})
	default:
		r.call(leasesCall, &pb.LeaseLeasesRequest{})
	}
}

// grantBriefly is for a lease whose ID or lifetime later requests must not depend on.
func (r *run) grantBriefly(q *pb.LeaseGrantRequest) {
	e := r.send(grantCall, q)
	for _, granted := range e.Responses {
		r.send(revokeCall, &pb.LeaseRevokeRequest{ID: granted.(*pb.LeaseGrantResponse).ID}) // It may have expired.
	}
	r.finish(e)
}

// expire lets a lease with two keys run out.
func (r *run) expire() {
	const lease = 1001
	keys := &pb.RangeRequest{Key: []byte("a/expires"), RangeEnd: []byte("a/expiret")}
	r.call(grantCall, &pb.LeaseGrantRequest{ID: lease, TTL: 5})
	r.call(txnCall, &pb.TxnRequest{Success: []*pb.RequestOp{
		putOperation(&pb.PutRequest{Key: []byte("a/expires/2"), Lease: lease}),
		putOperation(&pb.PutRequest{Key: []byte("a/expires/1"), Lease: lease}),
	}})
	ctx, cancel := context.WithTimeout(r.ctx, callTimeout)
	defer cancel()
	for clock.Sleep(ctx, 500*time.Millisecond) == nil {
		if found, _ := pb.NewKVClient(r.Conn).Range(ctx, keys); found.GetCount() == 0 {
			break
		}
	}
	r.call(rangeCall, keys)
	r.call(keepAliveCall, &pb.LeaseKeepAliveRequest{ID: lease})
}
