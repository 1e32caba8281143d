package etcdport

import (
	"context"
	"net"
	"net/http"
	"testing"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/etcddiff"
)

func TestRandomRequestsHaveTheOutcomesRecordedFromEtcd(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1, WrapDisk: nodetest.BenchmarkDisk}, func(t *testing.T, c *nodetest.Cluster) {
		c.Servers[0].Namespace(t, "default").Must(&mvcc.Create{}) // an absent namespace has no term
		transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) }}
		defer transport.CloseIdleConnections()
		server := etcddiff.Server{Conn: newCaller(t, c, 0).conn, HTTP: &http.Client{Transport: transport}, URL: "http://" + addressOf(c.Servers[0].Name)}
		digests := etcddiff.Recorded()
		number := 0
		for e := range etcddiff.Run(t.Context(), server, etcddiff.RecordedSeed) {
			if e.Err != nil || e.Digest() != digests[number] {
				t.Fatalf("request %d differs; make etcd-diff SEED=%d shows etcd's response\nrequest:  %s\nRingfort: %s",
					number+1, etcddiff.RecordedSeed, e.Asked(), e.Answered(etcddiff.Exchange{}))
			}
			number++
			if number == len(digests) {
				break
			}
		}
	})
}
