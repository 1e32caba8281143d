package refusals

import (
	"context"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/node/nodetest"
)

func (w *world) etcd(user string) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///n1.test:2379", grpc.WithContextDialer(w.Dial), grpc.WithTransportCredentials(credentials.NewTLS(w.TLS(user, 0))))
	w.must(err)
	w.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// etcdOutcome returns etcd's text for an error, or the code of an error that etcd does not have.
func etcdOutcome(err error) string {
	if err == nil {
		return "ok"
	}
	if text, isEtcds := strings.CutPrefix(status.Convert(err).Message(), "etcdserver: "); isEtcds {
		return text
	}
	return status.Code(err).String()
}

// callEtcd puts and gets a key during the refusal. Both must work after it.
func callEtcd(w *world) string {
	kv, key := pb.NewKVClient(w.etcd(app)), []byte(prefix+"etcd")
	put := func() error {
		return errorOf(kv.Put(w.t.Context(), &pb.PutRequest{Key: key, Value: make([]byte, 100)}))
	}
	_ = put() // it creates the namespace, unless the cluster refuses from the start
	<-w.refusing
	during := "put: " + etcdOutcome(put())
	during += "; get: " + etcdOutcome(errorOf(kv.Range(w.t.Context(), &pb.RangeRequest{Key: key})))
	<-w.recovered
	if err := put(); err != nil {
		return "afterward: " + err.Error()
	}
	return during
}

// followEtcdWatch requires a leader, as Kubernetes does.
func followEtcdWatch(w *world) string {
	key := []byte(prefix + "etcd-watched")
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(w.t.Context(), rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader))
	defer cancel()
	stream, err := pb.NewWatchClient(w.etcd(app)).Watch(ctx)
	if err == nil {
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: key}}}) // Recv has the error
		_, err = stream.Recv()
	}
	if err != nil {
		return "cannot begin: " + etcdOutcome(err)
	}
	<-w.refusing
	time.Sleep(refusalLasts / 2)
	_, _ = pb.NewKVClient(w.etcd(nodetest.Root)).Put(w.call(), &pb.PutRequest{Key: key}) // the cluster may refuse it
	<-w.recovered
	w.must(errorOf(pb.NewKVClient(w.etcd(nodetest.Root)).Put(w.call(), &pb.PutRequest{Key: key})))
	defer time.AfterFunc(callTimeout, cancel).Stop()
	res, err := stream.Recv()
	switch {
	case err != nil:
		return "ends: " + etcdOutcome(err)
	case res.Canceled:
		return "is canceled"
	}
	return "continues"
}
