package revisions

import (
	"bytes"
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// execution is one request on the state after the revision base.
type execution struct {
	store   *store
	base    int64
	changed map[string]*mvccpb.KeyValue // nil for a deletion
	events  []*mvccpb.Event
}

// execute returns the response of a request of the KV service, without any header, and its events.
func (s *store) execute(request proto.Message, base int64) (proto.Message, []*mvccpb.Event) {
	x := &execution{store: s, base: base, changed: make(map[string]*mvccpb.KeyValue)}
	var res proto.Message
	switch r := request.(type) {
	case *pb.RangeRequest:
		res = x.read(r)
	case *pb.PutRequest:
		res = x.put(r)
	case *pb.DeleteRangeRequest:
		res = x.delete(r)
	case *pb.TxnRequest:
		res = x.txn(r)
	}
	return res, x.events
}

// list returns the keys of a span at a revision. With 0, it includes the request's own changes.
func (x *execution) list(in span, revision int64) (kvs []*mvccpb.KeyValue) {
	own := x.changed
	if revision != 0 {
		own = nil
	}
	for _, key := range x.store.keysIn(in) {
		_, changed := own[key]
		if kv := x.store.get(key, cmp.Or(revision, x.base)); kv != nil && !changed {
			kvs = append(kvs, kv)
		}
	}
	for key, kv := range own {
		if kv != nil && in.contains(key) {
			kvs = append(kvs, kv)
		}
	}
	slices.SortFunc(kvs, func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
	return kvs
}

func (x *execution) read(r *pb.RangeRequest) *pb.RangeResponse {
	kvs := x.list(spanOf(r), r.Revision)
	res := &pb.RangeResponse{Count: int64(len(kvs))}
	switch {
	case r.CountOnly:
	case r.Limit > 0 && res.Count > r.Limit:
		res.Kvs = kvs[:r.Limit]
		res.More = true
	default:
		res.Kvs = kvs
	}
	return res
}

func (x *execution) put(r *pb.PutRequest) *pb.PutResponse {
	res := new(pb.PutResponse)
	kv := &mvccpb.KeyValue{Key: r.Key, Value: r.Value, Lease: r.Lease, CreateRevision: x.base + 1, ModRevision: x.base + 1, Version: 1}
	if old := x.store.get(string(r.Key), x.base); old != nil { // a transaction changes a key only once
		kv.CreateRevision = old.CreateRevision
		kv.Version = old.Version + 1
		if r.PrevKv {
			res.PrevKv = old
		}
	}
	x.changed[string(r.Key)] = kv
	x.events = append(x.events, &mvccpb.Event{Type: mvccpb.PUT, Kv: kv})
	return res
}

func (x *execution) delete(r *pb.DeleteRangeRequest) *pb.DeleteRangeResponse {
	kvs := x.list(spanOf(r), 0)
	for _, kv := range kvs {
		x.changed[string(kv.Key)] = nil
		x.events = append(x.events, deletion(string(kv.Key), x.base+1))
	}
	res := &pb.DeleteRangeResponse{Deleted: int64(len(kvs))}
	if r.PrevKv {
		res.PrevKvs = kvs
	}
	return res
}

func deletion(key string, revision int64) *mvccpb.Event {
	return &mvccpb.Event{Type: mvccpb.DELETE, Kv: &mvccpb.KeyValue{Key: []byte(key), ModRevision: revision}}
}

func (x *execution) txn(r *pb.TxnRequest) *pb.TxnResponse {
	res := &pb.TxnResponse{Succeeded: !slices.ContainsFunc(r.Compare, x.fails)}
	ops := r.Failure
	if res.Succeeded {
		ops = r.Success
	}
	for _, op := range ops {
		out := new(pb.ResponseOp)
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			out.Response = &pb.ResponseOp_ResponseRange{ResponseRange: x.read(op.RequestRange)}
		case *pb.RequestOp_RequestPut:
			out.Response = &pb.ResponseOp_ResponsePut{ResponsePut: x.put(op.RequestPut)}
		case *pb.RequestOp_RequestDeleteRange:
			out.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: x.delete(op.RequestDeleteRange)}
		}
		res.Responses = append(res.Responses, out)
	}
	return res
}

// fails evaluates a comparison of one key. The numbers of an absent key are 0, and it has no value.
func (x *execution) fails(c *pb.Compare) bool {
	kv := x.store.get(string(c.Key), x.base)
	var order int
	switch c.Target {
	case pb.Compare_MOD:
		order = cmp.Compare(kv.GetModRevision(), c.GetModRevision())
	case pb.Compare_CREATE:
		order = cmp.Compare(kv.GetCreateRevision(), c.GetCreateRevision())
	case pb.Compare_VERSION:
		order = cmp.Compare(kv.GetVersion(), c.GetVersion())
	case pb.Compare_VALUE:
		if kv == nil {
			return true
		}
		order = bytes.Compare(kv.Value, c.GetValue())
	}
	switch c.Result {
	case pb.Compare_GREATER:
		return order <= 0
	case pb.Compare_LESS:
		return order >= 0
	case pb.Compare_NOT_EQUAL:
		return order == 0
	}
	return order != 0
}

// putsOf returns the puts of a request, from both branches of a transaction.
func putsOf(request proto.Message) (puts []*pb.PutRequest) {
	switch r := request.(type) {
	case *pb.PutRequest:
		puts = append(puts, r)
	case *pb.TxnRequest:
		for _, op := range slices.Concat(r.Success, r.Failure) {
			if put := op.GetRequestPut(); put != nil {
				puts = append(puts, put)
			}
		}
	}
	return puts
}

// hasWritten reports whether a response claims a revision of its own.
func hasWritten(response proto.Message) bool {
	switch r := response.(type) {
	case *pb.PutResponse:
		return true
	case *pb.DeleteRangeResponse:
		return r.Deleted > 0
	case *pb.TxnResponse:
		return slices.ContainsFunc(r.Responses, func(op *pb.ResponseOp) bool {
			return op.GetResponsePut() != nil || op.GetResponseDeleteRange().GetDeleted() > 0
		})
	}
	return false
}

// withoutHeaders returns a response in the form that execute gives it.
func withoutHeaders(response proto.Message) proto.Message {
	response = proto.Clone(response)
	parts := []proto.Message{response}
	if txn, ok := response.(*pb.TxnResponse); ok {
		for _, op := range txn.Responses {
			parts = append(parts, op.GetResponseRange(), op.GetResponsePut(), op.GetResponseDeleteRange())
		}
	}
	for _, part := range parts {
		if m := part.ProtoReflect(); m.IsValid() {
			m.Clear(m.Descriptor().Fields().ByName("header"))
		}
	}
	return response
}

// sameEvent ignores the previous versions.
func sameEvent(a, b *mvccpb.Event) bool { return a.Type == b.Type && sameVersion(a.Kv, b.Kv) }

// sameVersion is proto.Equal without its cost.
func sameVersion(a, b *mvccpb.KeyValue) bool {
	return bytes.Equal(a.GetKey(), b.GetKey()) && bytes.Equal(a.GetValue(), b.GetValue()) && a.GetLease() == b.GetLease() &&
		a.GetCreateRevision() == b.GetCreateRevision() && a.GetModRevision() == b.GetModRevision() && a.GetVersion() == b.GetVersion()
}
