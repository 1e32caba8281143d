//go:build linux

package disk

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/workload"
)

// Clients that leak connections to a node that may open few files are refused, with the
// cause in the log; its databases go on, and so does everybody who is connected.
func TestLeakedConnections(t *testing.T) {
	needed(t)
	c := newCluster(t, nil)
	n := c.Nodes[0]
	n.Stop()
	n.Files = 256
	n.Start()
	c.Eventually("a healthy cluster", 30*time.Second, c.Healthy)
	c.Must(0, "cluster", "balance-leaders")
	l := startLoad(c, workload.Mix{Gets: 3, Deletes: 2, Padding: 100})
	const refused = "refusing connections: too many connections are open"
	for i := 0; n.Said(refused) == 0; i++ {
		if i == 2*n.Files {
			t.Fatalf("%d connections are taken by a node that may open %d files", i, n.Files)
		}
		kv, err := client.Open(t.Context(), "kv://"+n.Address)
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		if _, err := kv.Put(t.Context(), fmt.Sprint("leak", i), nil); err != nil && n.Said(refused) == 0 {
			t.Fatal(err)
		}
	}
	full := time.Now()
	c.Eventually("the load goes on for seconds, in all shards", 20*time.Second, func() bool { return l.since("put", full.Add(5*time.Second)) })
	l.check()
	if n.Dead() || n.Said("the open file limit is low") == 0 {
		t.Errorf("dead: %t; it has to warn at the start", n.Dead())
	}
}
