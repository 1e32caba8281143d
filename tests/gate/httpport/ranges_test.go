package httpport

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

var tree = []string{"a", "p/", "p/1", "p/d/1", "p/d/e/2", "p/x", "p/\xff/1", "p/\xff/2", "q"}

func withTree(t *testing.T, test func(*testing.T, *caller)) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		for _, key := range tree {
			a.put(url.PathEscape(key), "v")
		}
		test(t, a)
	})
}

func (a *caller) count(query string) int {
	a.t.Helper()
	return decode[struct{ Count int }](a.t, a.do("GET", "/v1/count?"+query, "").want(200).body).Count
}

func TestSelectionsCanBeCountedAndReversed(t *testing.T) {
	withTree(t, func(t *testing.T, a *caller) {
		for query, want := range map[string][]string{
			"prefix=p/&from=p/d&to=p/y":          tree[3:6],
			"prefix=p/&from=a&to=p/d":            tree[1:3],
			"prefix=p/&from=p/y&consistency=any": tree[6:8],
			"prefix=p/&from=q":                   nil,
		} {
			descending, _ := a.scan(query + "&limit=2&reverse=True&keys_only=1")
			if slices.Reverse(descending); !slices.Equal(descending, want) || a.count(query) != len(want) {
				t.Errorf("%s: got %q and the count %d, want %q", query, descending, a.count(query), want)
			}
		}
		if first := a.page("limit=1&reverse=0").Items[0].Key; first != "a" {
			t.Errorf("reverse=0 begins with %q", first)
		}
	})
}

func TestListingsArePaged(t *testing.T) {
	withTree(t, func(t *testing.T, a *caller) {
		want := []string{"p/", "p/1", "prefix p/d/", "p/x", "prefix p/\xff/"}
		for _, order := range []string{"false", "true"} {
			var got []string
			for cursor, more := "", true; more; more = cursor != "" {
				p := a.page("prefix=p/&separator=/&limit=1&reverse=" + order + "&cursor=" + cursor)
				for _, item := range p.Items {
					got = append(got, item.Key)
				}
				for _, prefix := range p.Prefixes {
					got = append(got, "prefix "+prefix.Key+string(prefix.KeyBase64))
				}
				cursor = p.Cursor
			}
			if !slices.Equal(got, want) {
				t.Errorf("reverse=%s: got %q", order, got)
			}
			slices.Reverse(want)
		}
		p := a.page("separator=/")
		if len(p.Items) != 2 || len(p.Prefixes) != 1 || p.Cursor != "" {
			t.Errorf("the top has %+v", p)
		}
		a.put("p/new", "v")
		if set := a.watch("position=" + p.Position).change(); set.Changes[0].Key != "p/new" {
			t.Errorf("a watch continues the listing with %+v", set)
		}
	})
}

func TestH7ARangeDeleteNeedsItsBounds(t *testing.T) {
	withTree(t, func(t *testing.T, a *caller) {
		for _, query := range []string{"", "prefix=", "from=p", "to=p", "from=p&to=", "from=&to=p", "all", "all=false", "prefix=&all=true", "from=q&to=a"} {
			a.do("DELETE", "/v1/kv?"+query, "").wantProblem(400, "invalid")
		}
		a.do("DELETE", "/v1/kv?prefix=p", "", "Idempotency-Key: k").wantProblem(400, "invalid")
		left := len(tree)
		for _, step := range []struct {
			query   string
			deleted int
		}{{"prefix=p/&from=q", 0}, {"prefix=p/d/", 2}, {"from=p/1&to=p/y", 2}, {"from=q&all=true", 1}, {"all=true", 4}} {
			a.do("DELETE", "/v1/kv?"+step.query, "").wantBody(fmt.Sprintf(`{"deleted":%d}`+"\n", step.deleted))
			if left -= step.deleted; a.count("") != left {
				t.Fatalf("%s left %d keys, want %d", step.query, a.count(""), left)
			}
		}
	})
}

func TestRangeDeletesUseAllShardsAtOnce(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 4}, func(t *testing.T, c *nodetest.Cluster) {
		kv, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		a, pairs := newCaller(t, c, 0, nil), make([]client.KV, 5000)
		for i := range pairs {
			pairs[i].Key = fmt.Sprint("p/", i)
		}
		second, _ := c.Servers[0].Node().Map().Lookup(shardmap.Slots / 4)
		for name, del := range map[string]func(){
			"HTTP": func() { a.do("DELETE", "/v1/kv?prefix=p/", "").wantBody(`{"deleted":5000}` + "\n") },
			"Go": func() {
				if n, err := kv.DeleteRange(t.Context(), client.Prefix("p/"), nil); n != 5000 || err != nil {
					t.Errorf("deleted %d keys: %v", n, err)
				}
			},
		} {
			if _, err := kv.PutMany(t.Context(), pairs); err != nil {
				t.Fatal(err)
			}
			c.Servers[0].HangApplyOf(second.Shard)
			time.AfterFunc(time.Second, func() {
				defer c.Servers[0].Unhang()
				if n, err := kv.Count(t.Context(), client.All().InSlots(shardmap.Arc{From: second.Arc.To, To: shardmap.Slots})); n > 0 || err != nil {
					t.Errorf("%s: %d keys wait for another shard: %v", name, n, err)
				}
			})
			if del(); a.count("") != 0 {
				t.Errorf("%s: %d keys are left", name, a.count(""))
			}
		}
	})
}

func TestH5ARangeDeleteThatStopsSaysSo(t *testing.T) {
	withTree(t, func(t *testing.T, a *caller) {
		a.cluster.Servers[0].HangApply()
		p := decode[struct {
			problem
			Deleted *int
		}](t, a.do("DELETE", "/v1/kv?prefix=p/", "").want(424).body)
		a.cluster.Servers[0].Unhang()
		if p.Outcome != "unknown" || p.Deleted == nil || *p.Deleted != 0 || strings.Contains(p.Detail, "Idempotency-Key") {
			t.Errorf("got %+v", p)
		}
	})
}

func TestH5ARangeDeleteThatCannotScanIsNotApplied(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		a.put("k", "v")
		c.Network.CutBoth(0, 1)
		c.Network.CutBoth(0, 2)
		time.Sleep(5 * time.Second)
		r := a.do("DELETE", "/v1/kv?prefix=k", "")
		r.wantProblem(503, "unavailable")
		if p := decode[problem](t, r.body); !strings.HasPrefix(p.Detail, "delete range: ") {
			t.Errorf("the error does not name the operation: %s", p.Detail)
		}
	})
}

func TestARefusedBodyMayBeSentToItsEnd(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		body := make([]byte, 9<<20)
		conn := a.raw("PUT", "/v1/kv/k", fmt.Sprint("Content-Length: ", len(body)))
		for part := range slices.Chunk(body, 64<<10) { // the test network would buffer a single write whole
			if _, err := conn.Write(part); err != nil {
				t.Fatalf("a client that sends before it reads gets: %v", err)
			}
		}
		conn.response().wantProblem(413, "too-large")
	})
}
