package httpport

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/data/readsnapshots"
	"github.com/ringfort/ringfort/node/nodetest"
)

func (r response) wantAdvice(status int, code, advice string) {
	r.t.Helper()
	if !strings.Contains(r.wantProblem(status, code).Detail, advice) {
		r.failf("want %q in the detail", advice)
	}
}

func TestRG2_PagesShowOneMomentOrFail(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 4}, func(t *testing.T, c *nodetest.Cluster) {
		a, b := newCaller(t, c, 0, nil), newCaller(t, c, 1, nil)
		all := []string{"p/1", "p/2", "p/3"}
		for _, key := range all {
			a.put(key, "")
			a.put(key+"?database=1", "")
		}
		a.do("GET", "/v1/count?prefix=p/&consistent", "").wantBody(`{"count":3}` + "\n")
		if keys, _ := a.scan("prefix=p/&limit=1&consistent"); !slices.Equal(keys, all) {
			t.Errorf("got %q", keys)
		}
		for _, tc := range []struct{ query, harmless, remaining string }{
			{"", "p/1", "p/3"},
			{"&reverse", "p/3", "p/1"},
			{"&separator=/", "q", "p/3"},
			{"&database=1", "p/3", "p/3?database=1"},
		} {
			query := "prefix=p/&limit=1" + tc.query
			first := a.page(query)
			a.put(tc.harmless, "new")
			second := b.page(query + "&cursor=" + first.Cursor) // on another node
			third := a.page(query + "&cursor=" + second.Cursor)
			a.put(tc.remaining, "newer")
			if again := b.page(query + "&cursor=" + second.Cursor); len(third.Items) != 1 || !reflect.DeepEqual(again.Items, third.Items) {
				t.Errorf("the last page was %+v, and is now %+v", third, again)
			}
			time.Sleep(readsnapshots.MaxIdle + time.Second)
			a.do("GET", "/v1/kv?"+query+"&cursor="+second.Cursor, "").wantAdvice(409, "changed", "piecewise=true")
			if rest := a.page(query + "&piecewise=true&cursor=" + second.Cursor); len(rest.Items) != 1 || *rest.Items[0].Value != "newer" {
				t.Errorf("the piecewise rest is %+v", rest)
			}
		}
	})
}

func TestRG2_APiecewiseListingStaysPiecewise(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.put("a", "")
		a.put("b", "")
		a.put("c", "")
		for _, less := range []string{"piecewise", "consistent=false", "consistency=session&session=0", "consistency=any"} {
			// The second of these listings has asked for less only on its second page.
			for _, cursor := range []string{a.page("limit=2&" + less).Cursor, a.page("limit=1&" + less + "&cursor=" + a.page("limit=1").Cursor).Cursor} {
				value := less + cursor
				a.put("c", value)
				if items := a.page("cursor=" + cursor).Items; len(items) != 1 || *items[0].Value != value {
					t.Errorf("%s: the last page has %+v", less, items)
				}
				a.do("GET", "/v1/kv?consistent&cursor="+cursor, "").wantAdvice(400, "invalid", "a piecewise scan")
			}
		}
		for _, target := range []string{
			"kv?consistent&piecewise", "count?consistent&consistency=session&session=0", "kv?consistent=maybe", "count?piecewise=maybe",
		} {
			a.do("GET", "/v1/"+target, "").wantProblem(400, "invalid")
		}
	})
}

func TestTheCursorOfTheLastReleaseContinues(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.put("a", "")
		a.put("b", "")
		const afterA = "c1.YQ.36cc9580" // of a default scan
		if items := a.page("cursor=" + afterA).Items; len(items) != 1 || items[0].Key != "b" {
			t.Errorf("the page has %+v", items)
		}
	})
}

func TestRG2_ScansAndCountsSeeNoPartOfATransaction(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 5, Shards: 6, Latency: time.Millisecond}, func(t *testing.T, c *nodetest.Cluster) {
		a, g := newCaller(t, c, 0, nil), newGenerated(t, c.Conn(1))
		g.put("p/0", "")
		var mover sync.WaitGroup
		var stop atomic.Bool
		defer mover.Wait()
		defer stop.Store(true)
		mover.Go(func() { // exactly one key exists at any moment
			for i := 0; !stop.Load() && !t.Failed(); i++ {
				move := &kvv1.Txn{CrossSlot: true, Then: []*kvv1.Leaf{
					{Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: fmt.Append(nil, "p/", i%7)},
					{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: fmt.Append(nil, "p/", (i+1)%7)},
				}}
				if _, err := g.Txn(t.Context(), &kvv1.TxnRequest{Txn: move}); err != nil {
					t.Error(err)
				}
			}
		})
		for name, keys := range map[string]func(piecewise bool) int{
			"scan": func(piecewise bool) int { return len(a.page(fmt.Sprint("piecewise=", piecewise)).Items) },
			"count": func(piecewise bool) int {
				return decode[struct{ Count int }](t, a.do("GET", fmt.Sprint("/v1/count?piecewise=", piecewise), "").want(200).body).Count
			},
			"Keyspace": func(piecewise bool) int { return len(keysIn(g.scan(&kvv1.KeyspaceScanRequest{Piecewise: piecewise}))) },
		} {
			for range 20 {
				if n := keys(false); n != 1 {
					t.Errorf("%s has found %d keys", name, n)
				}
			}
			for tries := 0; keys(true) == 1; tries++ {
				if tries == 1000 {
					t.Fatalf("a piecewise %s is never torn, so the test proves nothing", name)
				}
			}
		}
	})
}

func TestUL1_TheHistoryThatAPageReadsCountsAsBandwidth(t *testing.T) {
	withSecureCluster(t, func(t *testing.T, c *cluster) {
		c.Access.Users[0].Limits = &adminv1.UserLimits{MaxBandwidth: 10 << 10}
		c.StoreAccess()
		reader, writer := c.withToken("reader", 0), c.withToken("writer", 0)
		writer.put("a/1", "")
		writer.put("a/2", "")
		cursor := reader.page("prefix=a/&limit=1").Cursor
		incompressible := make([]byte, 100<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(incompressible) // it cannot fail
		writer.put("a/2", string(incompressible))
		time.Sleep(time.Second)
		for _, s := range c.Servers { // afterward, only the history files have the change
			c.must(s.Stop())
			c.must(s.Start())
			c.must(c.AwaitLeaders(t.Context()))
		}
		reader.do("GET", "/v1/kv?prefix=a/&cursor="+cursor, "").wantProblem(409, "changed")
		reader.get("a/1").wantAdvice(429, "overloaded", "--max-bandwidth")
	})
}

func TestRG6_ABusyRangeIsListedThroughAllNodes(t *testing.T) {
	accounts := testtier.Pick(t, 5000, 5000, 100_000)
	withCluster(t, nodetest.Options{Nodes: 5, Shards: 6, Latency: 2 * time.Millisecond, WrapDisk: nodetest.BenchmarkDisk}, func(t *testing.T, c *nodetest.Cluster) {
		kv, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		all := make([]client.KV, accounts)
		for i := range all {
			all[i] = client.KV{Key: fmt.Sprint("p/", i), Value: []byte("0")}
		}
		if _, err := kv.PutMany(t.Context(), all); err != nil {
			t.Fatal(err)
		}
		var writers sync.WaitGroup
		var stop atomic.Bool
		defer writers.Wait()
		defer stop.Store(true)
		for w := range uint64(16) {
			writers.Go(func() {
				for rng := nodetest.Rand(w); !stop.Load() && !t.Failed(); {
					from, to, amount := all[rng.IntN(accounts)].Key, all[rng.IntN(accounts)].Key, rng.Int64N(1000)
					if _, err := kv.Txn().Then(client.OpAdd(from, -amount), client.OpAdd(to, amount)).Commit(t.Context(), client.CrossSlot()); err != nil {
						t.Error(err)
					}
				}
			})
		}
		listed, sum, changed := 0, 0, false
		for i, cursor := 0, ""; i == 0 || cursor != ""; i++ {
			time.Sleep(50 * time.Millisecond)
			p := newCaller(t, c, i%len(c.Servers), nil).page("prefix=p/&limit=1000&cursor=" + cursor)
			for _, item := range p.Items {
				n, _ := strconv.Atoi(*item.Value)
				listed, sum, changed = listed+1, sum+n, changed || n != 0
			}
			cursor = p.Cursor
		}
		if listed != accounts || sum != 0 || !changed {
			t.Errorf("%d accounts have the sum %d; any transfers: %t", listed, sum, changed)
		}
	})
}
