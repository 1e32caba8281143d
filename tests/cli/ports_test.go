package cli

import (
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/respclient"
)

// This is the tour of the README. The ports have their own suites in the gate.
func TestEveryNodeServesAKeyOverHTTPAndRedis(t *testing.T) {
	if *secure {
		t.Skip("the tour uses a cluster without TLS")
	}
	must(t, 0, "put", "tour", "world")
	defer must(t, 0, "del", "tour")
	cluster, err := local.At(theCluster.dir)
	harness.Check(t, err)
	nodes, err := cluster.Processes()
	if err != nil || len(nodes) < 3 {
		t.Fatalf("found %d nodes: %v", len(nodes), err)
	}
	for _, node := range nodes {
		response, err := http.Get("http://" + node.HTTPAddress + "/v1/kv/tour")
		harness.Check(t, err)
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); err != nil || string(body) != "world" {
			t.Errorf("HTTP on %s: got %s, %q, %v", node.Name, response.Status, body, err)
		}

		conn, err := net.Dial("tcp", node.RedisAddress)
		harness.Check(t, err)
		redis := respclient.NewConn(conn)
		defer redis.Close()
		if reply, err := redis.Do(t.Context(), "GET", "tour"); err != nil || reply.Text != "world" {
			t.Errorf("Redis on %s: got %v, %v", node.Name, reply, err)
		}
	}
}
