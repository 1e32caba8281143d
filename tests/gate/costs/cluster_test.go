package costs

import (
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

// cluster keeps all tombstones, as a large node does for minutes.
type cluster struct {
	*nodetest.Cluster
	t   *testing.T
	app *client.Client
}

func newCluster(t *testing.T, nodes int) *cluster {
	c := &cluster{t: t, Cluster: nodetest.Start(t, nodetest.Options{
		Nodes: nodes, WrapDisk: nodetest.BenchmarkDisk,
		Tune: func(_ int, o *raftstore.Options) {
			o.CacheBytes = 128 << 20  // the default
			o.MemTableBytes = 1 << 30 // so that a million deletes cause no flush
			o.FlushBytes, o.MaxLogBytes = 1<<30, 4<<30
		},
	})}
	for _, s := range c.Servers {
		snapshot := s.Node().Store().Engine().State().NewSnapshot() // no compaction drops a later tombstone
		t.Cleanup(func() { c.check(snapshot.Close()) })
	}
	c.app = c.connect()
	time.Sleep(10 * time.Second) // virtual time, in which the nodes index their replicas
	return c
}

func (c *cluster) connect() *client.Client {
	var endpoints []string
	for _, s := range c.Servers {
		endpoints = append(endpoints, s.Address())
	}
	app, err := client.Open(c.t.Context(), strings.Join(endpoints, ","), client.WithDialer(c.Dial))
	c.check(err)
	c.t.Cleanup(func() { c.check(app.Close()) })
	return app
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) flush() {
	for _, s := range c.Servers {
		c.check(s.Node().Store().Engine().Flush())
	}
}

func workOf(servers ...*nodetest.Server) (n uint64) {
	for _, s := range servers {
		n += s.Node().Store().Scans().ViewWork()
	}
	return n
}

// cost returns the seeks of some reads, plus the records that they pass, as Pebble counts them.
func (c *cluster) cost(read func()) uint64 {
	before := workOf(c.Servers...)
	read()
	return workOf(c.Servers...) - before
}

func (c *cluster) put(keys []string, opts ...client.WriteOption) {
	var pairs []client.KV
	for _, key := range keys {
		pairs = append(pairs, client.KV{Key: key, Value: []byte("v")})
	}
	_, err := c.app.PutMany(c.t.Context(), pairs, opts...)
	c.check(err)
}

func (c *cluster) delete(keys []string) {
	_, err := c.app.DeleteMany(c.t.Context(), keys)
	c.check(err)
}

// length returns the number of items in a scan or a listing.
func length[T any](c *cluster, items iter.Seq2[T, error]) (n int) {
	for _, err := range items {
		c.check(err)
		n++
	}
	return n
}
