package etcddiff

import (
	"context"
	"errors"
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// method is a call that ends after one request. The gateway does not serve one without paths.
type method struct {
	name     string
	response proto.Message
	streams  bool
	paths    []string
}

var (
	rangeCall       = method{pb.KV_Range_FullMethodName, &pb.RangeResponse{}, false, []string{"/v3/kv/range"}}
	rangeStreamCall = method{pb.KV_RangeStream_FullMethodName, &pb.RangeStreamResponse{}, true, nil}
	putCall         = method{pb.KV_Put_FullMethodName, &pb.PutResponse{}, false, []string{"/v3/kv/put", "/v3beta/kv/put"}}
	deleteCall      = method{pb.KV_DeleteRange_FullMethodName, &pb.DeleteRangeResponse{}, false, []string{"/v3/kv/deleterange"}}
	txnCall         = method{pb.KV_Txn_FullMethodName, &pb.TxnResponse{}, false, []string{"/v3/kv/txn"}}
	compactCall     = method{pb.KV_Compact_FullMethodName, &pb.CompactionResponse{}, false, []string{"/v3/kv/compaction"}}
	grantCall       = method{pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantResponse{}, false, []string{"/v3/lease/grant"}}
	revokeCall      = method{pb.Lease_LeaseRevoke_FullMethodName, &pb.LeaseRevokeResponse{}, false, []string{"/v3/lease/revoke", "/v3/kv/lease/revoke"}}
	keepAliveCall   = method{pb.Lease_LeaseKeepAlive_FullMethodName, &pb.LeaseKeepAliveResponse{}, true, []string{"/v3/lease/keepalive"}}
	timeToLiveCall  = method{pb.Lease_LeaseTimeToLive_FullMethodName, &pb.LeaseTimeToLiveResponse{}, false, []string{"/v3/lease/timetolive", "/v3/kv/lease/timetolive"}}
	leasesCall      = method{pb.Lease_LeaseLeases_FullMethodName, &pb.LeaseLeasesResponse{}, false, []string{"/v3/lease/leases", "/v3/kv/lease/leases"}}
)

func (m method) newResponse() proto.Message { return m.response.ProtoReflect().New().Interface() }

// call sends a request and reports the exchange. It returns whether the server has carried it out.
func (r *run) call(m method, request proto.Message) bool {
	e := r.send(m, request)
	r.finish(e)
	return len(e.Responses) > 0
}

// send takes the gateway for a share of the requests.
func (r *run) send(m method, request proto.Message) Exchange {
	ctx, cancel := context.WithTimeout(r.ctx, callTimeout)
	defer cancel()
	e := Exchange{Call: m.name, Request: request}
	switch {
	case r.ended:
	case len(m.paths) > 0 && r.oneIn(8):
		e.Call = pick(r, m.paths...)
		e.Err = r.post(ctx, m, &e, toTheEnd)
	default:
		e.setError(r.invoke(ctx, m, &e))
	}
	return e
}

func (r *run) invoke(ctx context.Context, m method, e *Exchange) error {
	stream, err := r.Conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, m.name)
	if err == nil {
		err = stream.SendMsg(e.Request)
	}
	for err == nil {
		response := m.newResponse()
		err = stream.RecvMsg(response)
		if err == nil {
			e.Responses = append(e.Responses, response)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (e *Exchange) setError(err error) {
	switch s := status.Convert(err); s.Code() {
	case codes.OK:
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		e.Err = err
	default:
		e.Refusal = fmt.Sprintf("%v: %s", s.Code(), s.Message())
	}
}

// finish learns from an exchange, and reports it.
func (r *run) finish(e Exchange) {
	if e.Call == rangeStreamCall.name {
		e.joinChunks()
	}
	for _, response := range e.Responses {
		header := response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader()
		r.revision = max(r.revision, header.GetRevision())
		normalize(e.Request, response)
		if found, isRange := response.(*pb.RangeResponse); isRange && len(found.Kvs) > 0 && len(found.Kvs[0].Key) > 0 {
			r.seen = found.Kvs[0]
		}
	}
	r.report(e)
}

// joinChunks merges the messages of a RangeStream, of which only the last may have more than keys.
func (e *Exchange) joinChunks() {
	all := &pb.RangeResponse{}
	for _, chunk := range e.Responses {
		if all.Header != nil || all.Count != 0 || all.More {
			e.Err = errors.New("a chunk before the last has more than keys")
		}
		proto.Merge(all, chunk.(*pb.RangeStreamResponse).RangeResponse)
	}
	if len(e.Responses) > 0 {
		e.Responses = []proto.Message{all}
	}
}
