package kv

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// This file validates and translates requests. One with several mistakes gets the error that etcd reports.

// maxTxnOps bounds the comparisons and each branch of a transaction. It is etcd's default.
const maxTxnOps = 128

func rangeOf(req *pb.RangeRequest) (*mvcc.Range, error) {
	r := &mvcc.Range{
		Span: mvcc.Span{Key: req.GetKey(), End: req.GetRangeEnd()}, Revision: req.GetRevision(), Limit: req.GetLimit(),
		SortTarget: mvcc.SortTarget(req.GetSortTarget()), SortOrder: mvcc.SortOrder(req.GetSortOrder()),
		KeysOnly: req.GetKeysOnly(), CountOnly: req.GetCountOnly(),
		MinModRevision: req.GetMinModRevision(), MaxModRevision: req.GetMaxModRevision(),
		MinCreateRevision: req.GetMinCreateRevision(), MaxCreateRevision: req.GetMaxCreateRevision(),
	}
	switch {
	case len(r.Key) == 0:
		return nil, rpctypes.ErrGRPCEmptyKey
	case r.SortOrder < 0, r.SortOrder > mvcc.Descending, r.SortTarget < 0, r.SortTarget > mvcc.ByValue:
		return nil, rpctypes.ErrGRPCInvalidSortOption
	}
	return r, nil
}

func putOf(req *pb.PutRequest) (*mvcc.Put, error) {
	r := &mvcc.Put{
		Key: req.GetKey(), Value: req.GetValue(), Lease: req.GetLease(),
		PrevKV: req.GetPrevKv(), IgnoreValue: req.GetIgnoreValue(), IgnoreLease: req.GetIgnoreLease(),
	}
	switch {
	case len(r.Key) == 0:
		return nil, rpctypes.ErrGRPCEmptyKey
	case r.IgnoreValue && len(r.Value) > 0:
		return nil, rpctypes.ErrGRPCValueProvided
	case r.IgnoreLease && r.Lease != 0:
		return nil, rpctypes.ErrGRPCLeaseProvided
	}
	return r, nil
}

func deleteOf(req *pb.DeleteRangeRequest) (*mvcc.Delete, error) {
	if len(req.GetKey()) == 0 {
		return nil, rpctypes.ErrGRPCEmptyKey
	}
	return &mvcc.Delete{Span: mvcc.Span{Key: req.Key, End: req.RangeEnd}, PrevKV: req.PrevKv}, nil
}

// txnOf gives nested transactions what the longest list of this one leaves of maxOps.
func txnOf(req *pb.TxnRequest, maxOps int) (r *mvcc.Txn, err error) {
	maxOps -= max(len(req.GetCompare()), len(req.GetSuccess()), len(req.GetFailure()))
	if maxOps < 0 {
		return nil, rpctypes.ErrGRPCTooManyOps
	}
	r = &mvcc.Txn{Compares: make([]mvcc.Compare, len(req.GetCompare()))}
	for i, c := range req.GetCompare() {
		if len(c.GetKey()) == 0 {
			return nil, rpctypes.ErrGRPCEmptyKey
		}
		r.Compares[i] = compareOf(c)
	}
	if r.Success, err = branchOf(req.GetSuccess(), maxOps); err != nil {
		return nil, err
	}
	r.Failure, err = branchOf(req.GetFailure(), maxOps)
	return r, err
}

// compareOf ignores an operand that does not belong to the target.
func compareOf(c *pb.Compare) mvcc.Compare {
	r := mvcc.Compare{Span: mvcc.Span{Key: c.Key, End: c.RangeEnd}, Target: mvcc.CompareTarget(c.Target), Result: mvcc.CompareResult(c.Result)}
	switch c.Target {
	case pb.Compare_VERSION:
		r.Number = c.GetVersion()
	case pb.Compare_CREATE:
		r.Number = c.GetCreateRevision()
	case pb.Compare_MOD:
		r.Number = c.GetModRevision()
	case pb.Compare_VALUE:
		r.Value = c.GetValue()
	case pb.Compare_LEASE:
		r.Number = c.GetLease()
	}
	return r
}

func branchOf(reqs []*pb.RequestOp, maxOps int) (ops []mvcc.Request, err error) {
	ops = make([]mvcc.Request, len(reqs))
	for i := 0; i < len(reqs) && err == nil; i++ {
		switch req := reqs[i].GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			ops[i], err = rangeOf(req.RequestRange)
		case *pb.RequestOp_RequestPut:
			ops[i], err = putOf(req.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			ops[i], err = deleteOf(req.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			ops[i], err = txnOf(req.RequestTxn, maxOps)
		default:
			err = rpctypes.ErrGRPCKeyNotFound
		}
	}
	return ops, err
}
