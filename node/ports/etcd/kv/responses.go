package kv

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

func rangeResponse(header *pb.ResponseHeader, res *mvcc.Response) *pb.RangeResponse {
	return &pb.RangeResponse{Header: header, Kvs: session.KeyValues(res.KVs), Count: res.Count, More: res.More}
}

func putResponse(header *pb.ResponseHeader, res *mvcc.Response) *pb.PutResponse {
	out := &pb.PutResponse{Header: header}
	if len(res.KVs) > 0 {
		out.PrevKv = session.KeyValue(&res.KVs[0])
	}
	return out
}

func deleteResponse(header *pb.ResponseHeader, res *mvcc.Response) *pb.DeleteRangeResponse {
	return &pb.DeleteRangeResponse{Header: header, Deleted: res.Count, PrevKvs: session.KeyValues(res.KVs)}
}

// txnResponse gives the operations headers with only a revision, as etcd does.
func txnResponse(header *pb.ResponseHeader, t *mvcc.Txn, res *mvcc.Response) *pb.TxnResponse {
	out := &pb.TxnResponse{Header: header, Succeeded: res.Succeeded, Responses: make([]*pb.ResponseOp, len(res.Responses))}
	for i, op := range t.Branch(res.Succeeded) {
		part := &res.Responses[i]
		header := &pb.ResponseHeader{Revision: part.Revision}
		out.Responses[i] = new(pb.ResponseOp)
		switch op := op.(type) {
		case *mvcc.Range:
			out.Responses[i].Response = &pb.ResponseOp_ResponseRange{ResponseRange: rangeResponse(header, part)}
		case *mvcc.Put:
			out.Responses[i].Response = &pb.ResponseOp_ResponsePut{ResponsePut: putResponse(header, part)}
		case *mvcc.Delete:
			out.Responses[i].Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: deleteResponse(header, part)}
		case *mvcc.Txn:
			out.Responses[i].Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: txnResponse(header, op, part)}
		}
	}
	return out
}
