package httpport

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/data/readsnapshots"
	"github.com/ringfort/ringfort/node/nodetest"
)

// snapshot opens one and returns its token.
func (a *caller) snapshot(query string) string {
	a.t.Helper()
	return decode[struct{ Snapshot string }](a.t, a.do("POST", "/v1/snapshots?"+query, "").want(200).body).Snapshot
}

func (a *caller) closeSnapshot(token string, complete bool) {
	a.t.Helper()
	a.do("DELETE", "/v1/snapshots/"+token, "").wantBody(fmt.Sprintf("{\"complete\":%t}\n", complete))
}

// keptSnapshots counts those of all nodes, and returns a node that has one.
func keptSnapshots(t *testing.T, c *nodetest.Cluster) (total int, keeper *nodetest.Server) {
	for _, s := range c.Servers {
		series, _ := c.Scrape(t, s.Index)
		if kept := int(series["ringfort_kept_snapshots"]); kept > 0 {
			total += kept
			keeper = s
		}
	}
	return total, keeper
}

func TestRG8_EveryRouteReadsTheMomentOfASnapshot(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 5, Shards: 6, Configure: nodetest.WithAdmin}, func(t *testing.T, c *nodetest.Cluster) {
		a, b := newCaller(t, c, 0, nil), newCaller(t, c, 4, nil)
		for _, db := range []string{"database=0", "database=3"} {
			all := []string{"p/1", "p/2", "p/dir/3"}
			for _, key := range all {
				a.put(key+"?"+db, db)
			}
			version := a.put("config?ttl=1h&"+db, "old").etag()
			expires := a.get("config?" + db).Header.Get("Ringfort-Expires")
			token := a.snapshot("prefix=p/&prefix=empty/&key=config&" + db)
			at := db + "&snapshot=" + token
			for _, key := range []string{"p/1", "p/2", "p/new", "empty/new", "config"} {
				a.put(key+"?"+db, "new")
			}
			a.do("DELETE", "/v1/kv/p/dir/3?"+db, "").want(204)
			time.Sleep(readsnapshots.MaxIdle + time.Second)

			if r := b.get("config?" + at).wantBody("old"); r.etag() != version || r.Header.Get("Ringfort-Expires") != expires {
				r.failf("want the version %s and the expiration time %s: %v", version, expires, r.Header)
			}
			b.get("config?"+at, "If-None-Match: "+version).want(304)
			b.do("GET", "/v1/key?key=p/dir/3&"+at, "").wantBody(db)
			b.get("p/new?"+at).wantProblem(404, "not-found")
			b.do("GET", "/v1/count?prefix=p/&"+at, "").wantBody(`{"count":3}` + "\n")
			b.do("GET", "/v1/count?prefix=empty/&"+at, "").wantBody(`{"count":0}` + "\n")
			if keys, _ := b.scan("prefix=p/&limit=1&" + at); !slices.Equal(keys, all) {
				t.Errorf("the pages have %q", keys)
			}
			first := a.page("prefix=p/&separator=/&reverse&limit=2&" + at)
			last := b.page("prefix=p/&separator=/&reverse&cursor=" + first.Cursor + "&" + at)
			if len(first.Prefixes) != 1 || len(last.Items) != 1 || *last.Items[0].Value != db {
				t.Errorf("the listing has %+v and %+v", first, last)
			}
			if got := b.watch("key=p/new&" + db + "&position=" + first.Position).change(); got.Changes[0].Value != "new" {
				t.Errorf("the watch from the snapshot's position began with %+v", got)
			}

			b.closeSnapshot(token, true)
			b.closeSnapshot(token, true)
			for _, target := range []string{"kv/config?", "kv?prefix=p/&", "kv?prefix=p/&separator=/&", "count?prefix=p/&"} {
				a.do("GET", "/v1/"+target+at, "").wantAdvice(410, "snapshot-gone", "open a new snapshot")
			}
			if kept, _ := keptSnapshots(t, c); kept != 0 {
				t.Errorf("the nodes still keep %d snapshots", kept)
			}
		}
	})
}

func TestRG8_RequestsThatASnapshotCannotServeAreRefused(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.put("p/1", "")
		a.put("p/2", "")
		a.cluster.RunCommand(t, "p/set", "sadd x")
		token := a.snapshot("prefix=p/")
		at := "&snapshot=" + token
		for _, route := range []string{"key?key=", "kv?prefix=", "kv?separator=/&prefix=", "count?prefix="} {
			for query, advice := range map[string]string{
				"q" + at:                       "not within one of the snapshot's selections",
				"p/1" + at[:len(at)-1]:         "not the complete token",
				"p/1" + at + "~":               "not the complete token",
				"p/1&snapshot=":                "snapshot is empty",
				"p/1&database=1" + at:          "database 0, not 1",
				"p/1&consistency=any" + at:     "remove consistency=any",
				"p/1&piecewise" + at:           "piecewise",
				"p/1&consistency=bounded" + at: "max_age",
			} {
				a.do("GET", "/v1/"+route+query, "").wantAdvice(400, "invalid", advice)
			}
		}
		a.get("p/set?"+at).wantProblem(409, "wrong-type")
		a.do("PUT", "/v1/kv/p/1?"+at, "").wantProblem(400, "invalid")
		a.do("DELETE", "/v1/kv?prefix=p/"+at, "").wantProblem(400, "invalid")
		a.do("DELETE", "/v1/snapshots/"+token[1:], "").wantProblem(400, "invalid")
		a.do("POST", "/v1/snapshots?key=", "").wantProblem(400, "invalid")
		a.do("POST", "/v1/snapshots?from=b&to=a", "").wantProblem(400, "invalid")
		a.do("POST", "/v1/snapshots", "", "Idempotency-Key: k").wantProblem(400, "invalid")

		pages := "/v1/kv?prefix=p/&keys_only&cursor="
		cursor := a.page("prefix=p/&keys_only&limit=1" + at).Cursor
		a.do("GET", pages+cursor, "").wantAdvice(400, "invalid", "repeat the parameter snapshot")
		a.do("GET", pages+cursor+"&snapshot="+a.snapshot("prefix=p/"), "").wantAdvice(400, "invalid", "this snapshot")
		for _, other := range []string{"", "&consistent"} {
			cursor := a.page("prefix=p/&keys_only&limit=1" + other).Cursor
			a.do("GET", pages+cursor+at, "").wantAdvice(400, "invalid", "this snapshot")
		}
	})
}

func TestTheLargestSnapshotTokenFitsInARequest(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		keys := func(count, length int) (query string) {
			for i := range count {
				query += fmt.Sprintf("&key=%0*d", length, i)
			}
			return query
		}
		a.do("POST", "/v1/snapshots?prefix=p"+keys(256, 4), "").wantAdvice(413, "too-large", "at most 256")
		a.do("POST", "/v1/snapshots?"+keys(3, 3000), "").wantAdvice(413, "too-large", "too long for a URL")
		longest := strings.Repeat("%00", 4096)
		a.put(longest, "v")
		token := a.snapshot("key=" + longest + keys(255, 15))
		if len(token) > 25<<10 {
			t.Errorf("the token has %d bytes, which leaves no room for the versions of 1,024 shards", len(token))
		}
		a.get(longest + "?snapshot=" + token).wantBody("v")
		a.closeSnapshot(token, true)
	})
}

// withKeeper runs a test on changed keys, with a node that has their snapshot and a caller of another node.
func withKeeper(t *testing.T, open func(*caller) string, test func(a *caller, keeper *nodetest.Server, opened string)) {
	withCluster(t, nodetest.Options{Shards: 4, Configure: nodetest.WithAdmin}, func(t *testing.T, c *nodetest.Cluster) {
		for _, s := range c.Servers { // Another node would keep the shards that the first cannot serve yet.
			nodetest.Await(t, s.Name+" follows all leaders", func() bool { return c.FollowsAll(t, s.Index) })
		}
		a := newCaller(t, c, 0, nil)
		for _, key := range []string{"p/1", "p/2", "p/3"} {
			a.put(key, "old")
		}
		opened := open(a)
		a.put("p/2", "new")
		parts, keeper := keptSnapshots(t, c)
		if parts != 1 {
			t.Fatalf("the snapshot has %d parts, but the test needs one node to keep all of it", parts)
		}
		test(newCaller(t, c, (keeper.Index+1)%len(c.Servers), nil), keeper, opened)
	})
}

func TestRG7_ALaterPageWaitsForAStalledNode(t *testing.T) {
	const query = "prefix=p/&limit=1&consistent&cursor="
	withKeeper(t, func(a *caller) string { return a.page(query).Cursor }, func(a *caller, keeper *nodetest.Server, cursor string) {
		wantOld := func() {
			if p := a.page(query + cursor); *p.Items[0].Value != "old" {
				a.t.Errorf("the page has %q", *p.Items[0].Value)
			}
		}
		for _, stall := range []time.Duration{700 * time.Millisecond, 3 * time.Second} {
			time.AfterFunc(stall, keeper.Pause())
			wantOld()
			time.Sleep(stall + time.Second)
		}
		resume := keeper.Pause()
		// Released programs start again after this status and code.
		a.do("GET", "/v1/kv?"+query+cursor, "").wantAdvice(409, "changed",
			"retry the page later, or start again from the first key")
		resume()
		time.Sleep(time.Second)
		wantOld()
	})
}

func TestRG7_AStallIsNoFinalErrorForASnapshot(t *testing.T) {
	withKeeper(t, func(a *caller) string { return a.snapshot("prefix=p/") }, func(a *caller, keeper *nodetest.Server, token string) {
		targets := []string{"/v1/kv/p/2?", "/v1/kv?prefix=p/&", "/v1/count?prefix=p/&"}
		for _, target := range targets {
			time.AfterFunc(3*time.Second, keeper.Pause())
			a.do("GET", target+"snapshot="+token, "").want(200)
			time.Sleep(4 * time.Second)
		}
		resume := keeper.Pause()
		for _, target := range targets {
			r := a.do("GET", target+"snapshot="+token, "")
			if r.wantProblem(503, "unavailable"); r.Header.Get("Retry-After") == "" {
				r.failf("want the header Retry-After")
			}
		}
		resume()
		time.Sleep(5 * time.Second)
		a.get("p/2?snapshot=" + token).wantBody("old")

		defer keeper.Pause()()
		a.closeSnapshot(token, false)
	})
}

func TestConcurrentOpeningsHaveTheirOwnSnapshots(t *testing.T) {
	const calls = 64
	withCluster(t, nodetest.Options{Latency: time.Millisecond}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		a.put("p/1", "old")
		a.closeSnapshot(a.snapshot("prefix=p/"), true) // the node connects
		bodies := make([]string, calls)
		var callers sync.WaitGroup
		for i := range bodies {
			callers.Go(func() {
				resp, err := (&http.Client{Transport: a.transport}).Post("http://"+a.address+"/v1/snapshots?prefix=p/", "", nil)
				if err != nil {
					t.Error(err)
					return
				}
				defer resp.Body.Close()
				body, _ := io.ReadAll(resp.Body) // decode reports a short body
				bodies[i] = string(body)
			})
		}
		callers.Wait()
		a.put("p/1", "new")
		for _, body := range bodies { // closing one leaves the others open
			token := decode[struct{ Snapshot string }](t, body).Snapshot
			a.get("p/1?snapshot=" + token).wantBody("old")
			a.closeSnapshot(token, true)
		}
	})
}

func TestHTTPAndGoExchangeSnapshotTokens(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		kv, err := client.Open(t.Context(), a.cluster.Servers[0].Address(), client.WithDialer(a.cluster.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		a.put("k", "old")
		token := a.snapshot("")
		a.put("k", "new")
		resumed, err := kv.ResumeSnapshot(t.Context(), token)
		if err != nil {
			t.Fatal(err)
		}
		if item, err := resumed.Get(t.Context(), "k"); err != nil || string(item.Value) != "old" {
			t.Errorf("got %q and %v", item.Value, err)
		}
		a.get("k?snapshot=" + resumed.Token()).wantBody("old")
	})
}

func TestRG4_ASnapshotCountsAgainstItsUser(t *testing.T) {
	withSecureNodes(t, 1, func(t *testing.T, c *cluster) {
		reader, other := c.withToken("reader", 0), c.withToken("other", 0)
		other.put("b/k", "old")
		token := other.snapshot("prefix=b/")
		other.put("b/k", "new")
		time.Sleep(time.Minute) // it becomes the least useful snapshot of the node
		for range readsnapshots.MaxPerUser {
			reader.snapshot("prefix=a/")
		}
		other.get("b/k?snapshot=" + token).wantBody("old")
	})
}

func TestUL1_EachSelectionOfASnapshotCountsAsARequest(t *testing.T) {
	withSecureNodes(t, 1, func(t *testing.T, c *cluster) {
		c.Access.Users[0].Limits = &adminv1.UserLimits{MaxRate: 10}
		c.StoreAccess()
		reader := c.withToken("reader", 0)
		reader.snapshot(strings.Repeat("&key=a/k", 200))
		reader.get("a/k").wantProblem(429, "overloaded")
	})
}
