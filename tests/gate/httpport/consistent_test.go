package httpport

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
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
			first := a.page(query + "&consistent=true")
			a.put(tc.harmless, "new")
			second := b.page(query + "&cursor=" + first.Cursor) // without the parameter, and on another node
			a.put(tc.remaining, "new")
			a.do("GET", "/v1/kv?"+query+"&cursor="+second.Cursor, "").wantAdvice(409, "changed", "without the cursor")
		}
	})
}

func TestRG2_ACursorKeepsItsKind(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.put("a", "")
		a.put("b", "")
		ordinary, weak, consistent := a.page("limit=1").Cursor, a.page(weakScans[0]).Cursor, a.page("limit=1&consistent").Cursor
		for _, target := range []string{
			"kv?consistent&cursor=" + ordinary, "kv?consistent&cursor=" + weak, "kv?cursor=" + ordinary + "..c",
			"kv?consistent=false&cursor=" + consistent, "kv?consistency=any&cursor=" + consistent,
			"count?consistent&consistency=session&session=0", "kv?consistent=maybe",
		} {
			a.do("GET", "/v1/"+target, "").wantProblem(400, "invalid")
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
		cursor := reader.page("prefix=a/&limit=1&consistent").Cursor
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
