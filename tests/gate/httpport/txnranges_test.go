package httpport

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
)

// addIf returns a cross-slot transaction that increments a/n if the comparisons hold.
func addIf(compares ...string) string {
	return `{"cross_slot": true, "if": [` + strings.Join(compares, ",") + `], "then": [{"op": "add", "key": "a/n", "by": 1}]}`
}

func empty(prefix string) string { return fmt.Sprintf(`{"prefix": %q, "empty": true}`, prefix) }

func unchanged(prefix string, position any) string {
	return fmt.Sprintf(`{"prefix": %q, "unchanged": %q}`, prefix, position)
}

func TestRG3_RangeComparisons(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 4}, func(t *testing.T, c *nodetest.Cluster) {
		for i := range c.Servers { // each node with a database of its own
			a, db := newCaller(t, c, i, nil), fmt.Sprint("database=", i)
			wantFailed := func(number int, compares ...string) {
				t.Helper()
				r := a.do("POST", "/v1/txn?"+db, addIf(compares...)).want(200)
				if got := decode[txnResult](t, r.body); got.FailedCompare != number || got.Succeeded != (number == 0) {
					r.failf("want failed_compare %d for %s", number, compares)
				}
			}
			before := unchanged("d/", a.page("prefix=d/&consistent&"+db).Position)
			wantFailed(0, empty("d/"), before)
			a.put("d/5?"+db, "")
			a.do("DELETE", "/v1/kv/d/5?"+db, "").want(204)
			wantFailed(2, empty("d/"), before)
			a.put("d/5?"+db, "")
			wantFailed(1, empty("d/"))
			wantFailed(2, `{"from": "d/", "to": "d/5", "empty": true}`, `{"from": "d/5", "empty": true}`)
			wantFailed(2, empty("d/"), `{"key": "d/5", "absent": true}`)
			a.get("a/n?" + db).wantBody("1")
		}
	})
}

func TestOnlyARangeWithTheHashTagNeedsNoCrossSlot(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		putIf := func(compare string) string {
			return `{"if": [` + compare + `], "then": [{"op": "put", "key": "{t}k", "value": ""}]}`
		}
		a.do("POST", "/v1/txn", putIf(empty("d/"))).wantProblem(400, "cross-slot")
		r := a.do("POST", "/v1/txn", putIf(empty("{t}")+","+unchanged("{t}", a.page("prefix={t}&consistent").Position))).want(200)
		r.wantBody(fmt.Sprintf(`{"succeeded":true,"version":0,"results":[{"op":"put","key":"{t}k","version":%d}]}`+"\n", a.get("{t}k").version()))
	})
}

func TestRG1_UnusablePositionsAreRefused(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		a, session := newCaller(t, c, 0, nil), client.NewSession()
		kv, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		for _, key := range []string{"d/1", "d/2"} {
			if _, err := kv.Put(t.Context(), key, nil, client.WithSession(session)); err != nil {
				t.Fatal(err)
			}
		}
		first := a.page("prefix=d/&limit=1&consistent")
		own := decode[client.Token](t, `"`+first.Position+`"`)
		for advice, position := range map[string]any{
			"not a valid token": first.Cursor,
			"session token":     session.Token(),
			"another cluster":   clienthooks.Position("other", maps.Collect(own.Versions())),
			"slot":              a.page("prefix={t}&consistent").Position,
		} {
			a.do("POST", "/v1/txn", addIf(unchanged("d/", position))).wantAdvice(400, "invalid", advice)
		}

		a.put("d/2", "purged")
		if err := c.PurgeHistory(t.Context()); err != nil {
			t.Fatal(err)
		}
		a.do("POST", "/v1/txn", addIf(unchanged("d/", own))).wantAdvice(410, "compacted", "again")
		a.do("GET", "/v1/kv?prefix=d/&cursor="+first.Cursor, "").wantAdvice(410, "compacted", "without the cursor")
		a.get("a/n").want(404)
	})
}

func TestX3_AnIdempotencyKeyCoversTheRanges(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 4}, func(t *testing.T, c *nodetest.Cluster) {
		const header = "Idempotency-Key: once"
		for i := range c.Servers {
			a := newCaller(t, c, i, nil)
			if !a.txn(addIf(empty("a/")), header).Succeeded { // although its own write has filled the range
				t.Errorf("attempt %d has failed", i+1)
			}
			a.do("POST", "/v1/txn", addIf(empty("b/")), header).wantProblem(422, "idempotency-key-reused")
			a.get("a/n").wantBody("1")
		}
	})
}

func TestUL1_EachRangeCountsAsARequest(t *testing.T) {
	withSecureCluster(t, func(t *testing.T, c *cluster) {
		for _, user := range c.Access.Users {
			user.Limits = &adminv1.UserLimits{MaxRate: 1}
		}
		c.StoreAccess()
		a := c.withToken("both", 0)
		a.txn(addIf(slices.Repeat([]string{empty("a/d/")}, 5)...))
		time.Sleep(4 * time.Second)
		a.get("a/n").wantProblem(429, "overloaded")
		time.Sleep(2 * time.Second)
		a.get("a/n").wantBody("1")
	})
}
