package etcddiff

import (
	"bytes"
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// normalize removes from a response what the package's documentation lists as not compared.
func normalize(request, response proto.Message) {
	if header := response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader(); header != nil {
		header.ClusterId = min(header.ClusterId, 1)
		header.MemberId = min(header.MemberId, 1)
		header.RaftTerm = min(header.RaftTerm, 1)
	}
	switch response := response.(type) {
	case *pb.RangeResponse:
		asked, _ := request.(*pb.RangeRequest) // It may have been text.
		orderTies(asked, response)
	case *pb.TxnResponse:
		asked, _ := request.(*pb.TxnRequest)
		normalizeTxn(asked, response)
	case *pb.LeaseGrantResponse:
		if request.(*pb.LeaseGrantRequest).ID == 0 {
			response.ID = min(response.ID, 1)
		}
	case *pb.LeaseTimeToLiveResponse:
		slices.SortFunc(response.Keys, bytes.Compare)
		if response.TTL <= response.GrantedTTL && response.TTL > max(response.GrantedTTL-longTTL, 0) {
			response.TTL = response.GrantedTTL
		}
	case *pb.LeaseLeasesResponse:
		slices.SortFunc(response.Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
	}
}

func normalizeTxn(request *pb.TxnRequest, response *pb.TxnResponse) {
	ops := request.GetFailure()
	if response.Succeeded {
		ops = request.GetSuccess()
	}
	for i, part := range response.Responses[:min(len(ops), len(response.Responses))] {
		if found := part.GetResponseRange(); found != nil {
			orderTies(ops[i].GetRequestRange(), found)
		}
		if nested := part.GetResponseTxn(); nested != nil {
			normalizeTxn(ops[i].GetRequestTxn(), nested)
		}
	}
}

// stableSort is the most keys that etcd's sort leaves in their order if they are equal.
const stableSort = 12

// orderTies puts equal keys into one order. If a limit may have divided the last ones, it keeps only what
// they have in common.
func orderTies(request *pb.RangeRequest, response *pb.RangeResponse) {
	target := request.GetSortTarget()
	if target == pb.RangeRequest_KEY || response.Count <= stableSort {
		return
	}
	for rest := response.Kvs; len(rest) > 0; {
		common := sortedField(rest[0], target)
		n := 1
		for n < len(rest) && proto.Equal(sortedField(rest[n], target), common) {
			n++
		}
		slices.SortFunc(rest[:n], func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
		if n == len(rest) && response.More {
			copy(rest, slices.Repeat([]*mvccpb.KeyValue{common}, n))
		}
		rest = rest[n:]
	}
}

func sortedField(kv *mvccpb.KeyValue, target pb.RangeRequest_SortTarget) *mvccpb.KeyValue {
	switch target {
	case pb.RangeRequest_VERSION:
		return &mvccpb.KeyValue{Version: kv.Version}
	case pb.RangeRequest_CREATE:
		return &mvccpb.KeyValue{CreateRevision: kv.CreateRevision}
	case pb.RangeRequest_MOD:
		return &mvccpb.KeyValue{ModRevision: kv.ModRevision}
	}
	return &mvccpb.KeyValue{Value: kv.Value}
}
