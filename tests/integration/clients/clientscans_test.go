package clients

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// The client's scans, listings and counts ask only the nodes that they need, also after a crash.
func TestClientReadsRangesByNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 4, Shards: 8})
		app, ctx := openApplication(t, c), t.Context()
		var pairs []client.KV
		var keys []string
		for i := range 600 {
			keys = append(keys, fmt.Sprintf("tree/%d/%03d", i/200, i))
			pairs = append(pairs, client.KV{Key: keys[i], Value: []byte("v")})
		}
		if _, err := app.PutMany(ctx, pairs); err != nil {
			t.Fatal(err)
		}
		check := func(when string) {
			var report client.ScanReport
			verify := func(what string, got, want []string) {
				if !slices.Equal(got, want) || report.Streams > 2 || report.Resumed > 0 || report.Seeks > 1000 {
					t.Errorf("%s, %s: got %q with %+v", when, what, got, report)
				}
			}
			var page, names []string
			for item, err := range app.Scan(ctx, client.Prefix("tree/"), client.StartAfter(keys[9]), client.Limit(100), client.WithReport(&report)) {
				if page = append(page, item.Key); err != nil {
					t.Fatal(err)
				}
			}
			verify("a page", page, keys[10:110])
			for entry, err := range app.List(ctx, "tree/", "/", client.Reverse(), client.StartAfter("tree/2/"), client.WithReport(&report)) {
				if names = append(names, entry.Key); err != nil || !entry.IsPrefix {
					t.Fatal(entry, err)
				}
			}
			verify("a listing", names, []string{"tree/1/", "tree/0/"})
			n, err := app.Count(ctx, client.Prefix("tree/1/"), client.WithReport(&report))
			verify("a count", []string{fmt.Sprint(n, err)}, []string{"200 <nil>"})
		}
		time.Sleep(10 * time.Second) // virtual time, in which the nodes index their replicas
		check("at first")
		c.Servers[0].Crash(0, rand.New(rand.NewPCG(1, 1)))
		time.Sleep(10 * time.Second)
		check("after a crash")
	})
}
