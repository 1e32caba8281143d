package nodetest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Client is a client of one node.
type Client struct {
	t *testing.T
	kvv1.KVClient
	adminv1.AdminClient
}

// NewClient returns a client that uses conn.
func NewClient(t *testing.T, conn *grpc.ClientConn) Client {
	return Client{t, kvv1.NewKVClient(conn), adminv1.NewAdminClient(conn)}
}

// MustPut retries a put until it is acknowledged.
func (c Client) MustPut(key, value string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for {
		_, err := c.Put(ctx, &kvv1.PutRequest{Key: []byte(key), Value: []byte(value)})
		if err == nil {
			return
		}
		select {
		case <-ctx.Done():
			c.t.Fatalf("put %s: %v", key, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// WantValue retries a get until it is answered, and fails the test if the value differs.
func (c Client) WantValue(key, want string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for {
		resp, err := c.Get(ctx, &kvv1.GetRequest{Key: []byte(key)})
		if err == nil {
			if got := string(resp.GetValue()); got != want {
				c.t.Fatalf("get %s: %q, want %q", key, got, want)
			}
			return
		}
		select {
		case <-ctx.Done():
			c.t.Fatalf("get %s: %v", key, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Status returns the node's view of the cluster.
func (c Client) Status() *adminv1.ClusterStatusResponse {
	c.t.Helper()
	resp, err := c.ClusterStatus(context.Background(), &adminv1.ClusterStatusRequest{})
	if err != nil {
		c.t.Fatal(err)
	}
	return resp
}

// WantWritten checks that the keys of WriteMeanwhile are all there.
func (c Client) WantWritten(written [3]int) {
	c.t.Helper()
	for w, n := range written {
		if n == 0 {
			c.t.Errorf("writer %d wrote nothing", w)
		}
		for k := range n {
			c.WantValue(fmt.Sprintf("w%d/%d", w, k), "v")
		}
	}
}

// Client connects to one node until the test ends.
func (c *Cluster) Client(t *testing.T, index int) Client {
	conn := c.Conn(index)
	t.Cleanup(func() { _ = conn.Close() })
	return NewClient(t, conn)
}

// WriteMeanwhile has three clients write new keys, w0/0 and so on, until end, which says how many
// each has written.
func (c *Cluster) WriteMeanwhile(t *testing.T) (end func() [3]int) {
	stop := make(chan struct{})
	var writers sync.WaitGroup
	var written [3]int
	for w := range written {
		client := c.Client(t, w)
		writers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					client.MustPut(fmt.Sprintf("w%d/%d", w, written[w]), "v")
					written[w]++
					time.Sleep(10 * time.Millisecond)
				}
			}
		})
	}
	end = sync.OnceValue(func() [3]int {
		close(stop)
		writers.Wait()
		return written
	})
	t.Cleanup(func() { end() }) // after a failure, running writers would panic the whole test binary
	return end
}

// KeyOf returns a key that belongs to a shard.
func (c *Cluster) KeyOf(shard shardmap.ShardID) string {
	g, _ := c.Leader(shard).Node().Store().Group(shard)
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); g.Record().Arc.Contains(shardmap.SlotOf([]byte(key))) {
			return key
		}
	}
}
