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
	"github.com/ringfort/ringfort/shardmap"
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

func TestALongScanSeeksLittleAndReturnsItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1, Configure: nodetest.WithAdmin})
		app, slots := openApplication(t, c), shardmap.Arc{To: 32}
		var pairs []client.KV
		for i := 0; len(pairs) < 600; i++ {
			if key := fmt.Appendf(nil, "k%07d", i); slots.Contains(shardmap.SlotOf(key)) {
				pairs = append(pairs, client.KV{Key: string(key), Value: key})
			}
		}
		if _, err := app.PutMany(t.Context(), pairs); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second) // virtual time, in which the node indexes its replica
		// With the keys in the row cache, a merge would not pay.
		for _, g := range c.Servers[0].Node().Store().Groups() {
			g.Applied().Rows().Reset(g.Applied().Current().Index)
		}
		var report client.ScanReport
		for item, err := range app.Scan(t.Context(), client.Prefix("k").InSlots(slots), client.WithReport(&report)) {
			if err != nil || item.Key != pairs[0].Key || string(item.Value) != item.Key {
				t.Fatalf("got %+v, %v; want %s", item, err, pairs[0].Key)
			}
			pairs = pairs[1:]
		}
		synctest.Wait()
		series, _ := c.Scrape(t, 0)
		if held, known := series["ringfort_kv_held_bytes"]; len(pairs) > 0 || report.Seeks > 200 || !known || held > 64<<10 {
			t.Errorf("%d keys are missing after %d seeks, and the node holds %v bytes", len(pairs), report.Seeks, held)
		}
	})
}
