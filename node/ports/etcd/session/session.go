package session

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/namespaces"
)

// Session describes one call or stream. The port puts it into the context before any service runs.
type Session struct {
	namespaces.Namespace
	ClusterID, MemberID uint64
	Guard               Guard
}

// Key is the key of the *Session in a context.
type Key struct{}

// With returns a context that carries a session.
func With(ctx context.Context, s *Session) context.Context {
	return context.WithValue(ctx, Key{}, s)
}

// From returns the session of a call.
func From(ctx context.Context) *Session { return ctx.Value(Key{}).(*Session) }

// Header returns the header of a response. Call it after the request to the namespace, which brings the term.
func (s *Session) Header(revision int64) *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: s.ClusterID, MemberId: s.MemberID, Revision: revision, RaftTerm: s.Term()}
}

// KeyValue returns a key in the form of etcd's API.
func KeyValue(kv *mvcc.KeyValue) *mvccpb.KeyValue {
	out := new(mvccpb.KeyValue)
	fill(out, kv)
	return out
}

// KeyValues is KeyValue for a list.
func KeyValues(kvs []mvcc.KeyValue) []*mvccpb.KeyValue {
	slab := make([]mvccpb.KeyValue, len(kvs))
	out := make([]*mvccpb.KeyValue, len(kvs))
	for i := range kvs {
		out[i] = &slab[i]
		fill(out[i], &kvs[i])
	}
	return out
}

func fill(out *mvccpb.KeyValue, kv *mvcc.KeyValue) {
	out.Key = kv.Key
	out.Value = kv.Value
	out.CreateRevision = kv.CreateRevision
	out.ModRevision = kv.ModRevision
	out.Version = kv.Version
	out.Lease = kv.Lease
}
