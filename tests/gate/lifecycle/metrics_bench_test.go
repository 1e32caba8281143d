package lifecycle

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/shardmap"
)

// BenchmarkScrape reads the metrics of a node that leads the system shard and holds a map of 300
// more nodes and 1,200 shards. Those nodes do not run.
func BenchmarkScrape(b *testing.B) {
	c := nodetest.Start(b, nodetest.Options{Nodes: 1, Shards: 12, Configure: nodetest.WithAdmin})
	n := c.Servers[0].Node()
	own, large := n.Map(), fixture.LargeMap(b, n.Map().ClusterID(), 300)
	system, _ := own.Shard(shardmap.SystemShard)
	records := slices.DeleteFunc(slices.Clone(large.Records()), func(r shardmap.Record) bool { return r.Shard == shardmap.SystemShard })
	for i := range records {
		records[i].Shard += 100
	}
	m, err := shardmap.NewMap(shardmap.MapSpec{
		Epoch: own.Epoch() + 1<<20, ClusterID: own.ClusterID(), ReplicationFactor: 3, Level: own.Level(),
		Records: append(records, system), Nodes: slices.Concat(own.Nodes(), large.Nodes()),
	})
	if err != nil {
		b.Fatal(err)
	}
	n.Parts().Maps.Offer(m)
	web := &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
	}}
	defer web.CloseIdleConnections()
	for b.Loop() {
		resp, err := web.Get("http://n1.test:7481/metrics")
		if err != nil {
			b.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		if resp.Body.Close(); err != nil || !strings.Contains(string(text), "_known 301\n") {
			b.Fatalf("the metrics are not those of 301 nodes: %v", err)
		}
	}
}
