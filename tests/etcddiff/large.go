package etcddiff

import (
	"bytes"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// manyKeys writes, reads and deletes more keys than a namespace handles in one page or step.
func (r *run) manyKeys() {
	const lease = 1000
	from, to := []byte("many/"), []byte("many0")
	r.call(grantCall, &pb.LeaseGrantRequest{ID: lease, TTL: longTTL})
	for batch := range 12 + r.IntN(16) {
		q := &pb.TxnRequest{}
		for i := range maxTxnOps {
			key := fmt.Appendf(nil, "many/%03d/%d", i, batch)
			q.Success = append(q.Success, putOperation(&pb.PutRequest{Key: key, Value: r.value(), Lease: lease}))
		}
		r.call(txnCall, q)
	}
	read := func(m method, q *pb.RangeRequest, revision int64) {
		if len(q.RangeEnd) > 0 {
			q.Key, q.RangeEnd = from, to
		}
		q.Revision = revision
		r.call(m, q)
	}
	full := r.revision
	for range 4 {
		read(rangeCall, r.rangeRequest(), 0)
		read(rangeStreamCall, r.rangeStreamRequest(), 0)
		r.call(txnCall, r.txnRequest())
	}
	r.call(timeToLiveCall, &pb.LeaseTimeToLiveRequest{ID: lease, Keys: true})
	if r.oneIn(2) {
		r.call(deleteCall, &pb.DeleteRangeRequest{Key: from, RangeEnd: to, PrevKv: r.oneIn(2)})
	}
	r.call(revokeCall, &pb.LeaseRevokeRequest{ID: lease})
	read(rangeCall, r.rangeRequest(), full)
	read(rangeStreamCall, &pb.RangeRequest{RangeEnd: to}, full)
}

// largeValues sends requests on both sides of the size limits, and makes a revision that needs fragments.
func (r *run) largeValues() {
	from, to := []byte("large/"), []byte("large0")
	w := r.stream(0)
	id := r.create(w, &pb.WatchCreateRequest{Key: from, RangeEnd: to, PrevKv: true, Fragment: true})
	for i, kib := range []int{1535, 600, 1537, 2049} {
		r.call(putCall, &pb.PutRequest{Key: fmt.Appendf(nil, "large/%d", i), Value: bytes.Repeat([]byte("v"), kib<<10)})
	}
	r.call(rangeStreamCall, &pb.RangeRequest{Key: from, RangeEnd: to})
	r.call(deleteCall, &pb.DeleteRangeRequest{Key: from, RangeEnd: to})
	r.cancel(w, id)
}
