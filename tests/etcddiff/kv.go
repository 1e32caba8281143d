package etcddiff

import (
	"bytes"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func (r *run) rangeRequest() *pb.RangeRequest {
	q := &pb.RangeRequest{Revision: r.rareRevision(3), Serializable: r.oneIn(4), KeysOnly: r.oneIn(4), CountOnly: r.oneIn(10)}
	if r.revision == r.compactedAt && q.Revision < r.compacted && q.Revision != 0 {
		q.Serializable = false // A follower may not know of the compaction yet.
	}
	q.Key, q.RangeEnd = r.span(pick(r, 1, 2))
	if r.oneIn(2) {
		q.Limit = pick[int64](r, 1, 1, 2, 3, 5, 10, 11, 30, 1100, -1, math.MaxInt64-1, math.MaxInt64)
	}
	if r.oneIn(3) {
		q.SortTarget = pb.RangeRequest_SortTarget(r.enum(5))
		q.SortOrder = pb.RangeRequest_SortOrder(r.enum(3))
	}
	if r.oneIn(4) {
		q.MinModRevision = r.rareRevision(3)
		q.MaxModRevision = r.rareRevision(3)
		q.MinCreateRevision = r.rareRevision(3)
		q.MaxCreateRevision = r.rareRevision(3)
	}
	return q
}

func (r *run) rangeStreamRequest() *pb.RangeRequest {
	q := r.rangeRequest()
	if q.SortTarget != pb.RangeRequest_KEY && q.SortOrder == pb.RangeRequest_NONE {
		q.RangeEnd = nil // etcd would repeat keys.
	}
	return q
}

func (r *run) putRequest() *pb.PutRequest {
	q := &pb.PutRequest{Key: r.key(), PrevKv: r.oneIn(2), IgnoreValue: r.oneIn(15), IgnoreLease: r.oneIn(15)}
	if !q.IgnoreValue || r.oneIn(8) {
		q.Value = r.value()
	}
	if r.oneIn(5) && (!q.IgnoreLease || r.oneIn(3)) {
		q.Lease = r.leaseID()
	}
	return q
}

func (r *run) deleteRequest() *pb.DeleteRangeRequest {
	q := &pb.DeleteRangeRequest{PrevKv: r.oneIn(2)}
	q.Key, q.RangeEnd = r.span(6)
	return q
}

func (r *run) compact() {
	r.collectAll()
	q := &pb.CompactionRequest{Revision: r.someRevision(), Physical: r.oneIn(2)}
	if r.call(compactCall, q) {
		r.compacted = q.Revision
		r.compactedAt = r.revision
	}
}

// maxTxnOps is etcd's default limit.
const maxTxnOps = 128

func (r *run) txnRequest() *pb.TxnRequest {
	q := r.nestedTxn(3)
	if r.oneIn(mistakes) { // Nested transactions get what this one leaves of the limit.
		n := maxTxnOps + 1 - r.IntN(6)
		read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: r.key()}}}
		if branch := pick(r, &q.Success, &q.Failure, nil); branch != nil {
			*branch = append(*branch, slices.Repeat([]*pb.RequestOp{read}, n-len(*branch))...)
		} else {
			q.Compare = slices.Repeat([]*pb.Compare{r.compare()}, n)
		}
	}
	avoidCrash(operations(q))
	return q
}

func (r *run) nestedTxn(depth int) *pb.TxnRequest {
	q := &pb.TxnRequest{}
	for range pick(r, 0, 1, 1, 1, 2, 3) {
		q.Compare = append(q.Compare, r.compare())
	}
	for _, branch := range []*[]*pb.RequestOp{&q.Success, &q.Failure} {
		for range pick(r, 0, 1, 1, 2, 3, 5) {
			*branch = append(*branch, r.operation(depth))
		}
	}
	return q
}

func (r *run) operation(depth int) *pb.RequestOp {
	switch n := r.IntN(10); {
	case r.oneIn(5 * mistakes):
		return &pb.RequestOp{}
	case n < 4:
		return putOperation(r.putRequest())
	case n < 6:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r.deleteRequest()}}
	case n < 7 && depth > 0:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r.nestedTxn(depth - 1)}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r.rangeRequest()}}
}

func putOperation(q *pb.PutRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: q}}
}

// compare takes its operands from a key that was read, so that they are often equal.
func (r *run) compare() *pb.Compare {
	c := &pb.Compare{Key: r.seen.Key, Target: pb.Compare_CompareTarget(r.enum(5)), Result: pb.Compare_CompareResult(r.enum(4))}
	if r.oneIn(2) {
		c.Key, c.RangeEnd = r.span(2)
	}
	operand := c.Target
	if r.oneIn(10) {
		operand = pb.Compare_CompareTarget(r.IntN(6))
	}
	near := func(n int64) int64 { return pick(r, n, n, n, n-1, n+1, 0, 0) }
	switch operand {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: near(r.seen.Version)}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: near(r.seen.CreateRevision)}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: near(r.seen.ModRevision)}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: pick(r, r.seen.Value, r.value())}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: near(r.seen.Lease)}
	}
	return c
}

// operations returns those of all branches, with the nested ones.
func operations(q *pb.TxnRequest) (all []*pb.RequestOp) {
	for _, op := range slices.Concat(q.GetSuccess(), q.GetFailure()) {
		all = append(append(all, op), operations(op.GetRequestTxn())...)
	}
	return all
}

// avoidCrash keeps a put from needing a key that the transaction has deleted. etcd refuses most such
// transactions, but overlooks a deletion without an end.
func avoidCrash(ops []*pb.RequestOp) {
	endless := func(op *pb.RequestOp) bool { return bytes.Equal(op.GetRequestDeleteRange().GetRangeEnd(), []byte{0}) }
	if !slices.ContainsFunc(ops, endless) {
		return
	}
	for _, op := range ops {
		if put := op.GetRequestPut(); put != nil {
			put.IgnoreValue = false
			put.IgnoreLease = false
		}
	}
}
