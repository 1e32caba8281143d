package etcdport

import (
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func addressOf(name string) string { return name + ".test:2379" }

// withCluster runs a test in a bubble with real nodes that serve etcd's protocol.
func withCluster(t *testing.T, o nodetest.Options, test func(*testing.T, *nodetest.Cluster)) {
	configure := o.Configure
	o.Configure = func(i int, c *config.Config) {
		c.EtcdListen = addressOf(c.Name)
		if configure != nil {
			configure(i, c)
		}
	}
	synctest.Test(t, func(t *testing.T) { test(t, nodetest.Start(t, o)) })
}

// withNode runs a test against a cluster of one node.
func withNode(t *testing.T, test func(*testing.T, caller)) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) { test(t, newCaller(t, c, 0)) })
}

// caller is a connection to the etcd port of one node.
type caller struct {
	pb.KVClient
	conn *grpc.ClientConn
}

func newCaller(t *testing.T, c *nodetest.Cluster, index int, opts ...grpc.DialOption) caller {
	opts = append([]grpc.DialOption{
		grpc.WithContextDialer(c.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1 << 30)),
	}, opts...)
	conn := must(grpc.NewClient("passthrough:///"+addressOf(c.Servers[index].Name), opts...))
	t.Cleanup(func() { _ = conn.Close() })
	return caller{pb.NewKVClient(conn), conn}
}

// must returns a result, and panics on an error.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// put returns the revision of a put.
func (c caller) put(t *testing.T, key, value string) int64 {
	return must(c.Put(t.Context(), &pb.PutRequest{Key: []byte(key), Value: []byte(value)})).Header.Revision
}

// all returns all keys at a revision, or at present for 0.
func (c caller) all(t *testing.T, revision int64) (*pb.RangeResponse, error) {
	return c.Range(t.Context(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: revision})
}
