package httpport

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/shardmap"
)

func TestP3_ReuseIsRefusedOnEveryNode(t *testing.T) {
	withTenants(t, shardmap.NewestLevel, 2, func(t *testing.T, c *cluster) {
		keys := c.inShards("billing")
		charge := func(node int, idempotencyKey, stamp string, want int) {
			t.Helper()
			body := fmt.Sprintf(`{"cross_slot": true, "then": [{"op": "add", "key": %q, "by": -10}, {"op": "put", "key": %q, "value": %q}]}`,
				keys[0], keys[1], stamp)
			c.withCertificate("billing", node).do("POST", "/v1/txn", body, "Idempotency-Key: "+idempotencyKey).want(want)
		}
		add := func(node int, number uint64, suffix string, want codes.Code) {
			t.Helper()
			id := requestID([]byte("a billing client"), number, 1)
			if _, err := c.txn("billing", node, id, additions([]string{keys[0] + suffix}, 1)...); status.Code(err) != want {
				t.Errorf("request %d through node %d: got %v, want %v", number, node, err, want)
			}
		}
		charge(0, "before", "noon", http.StatusOK)
		add(0, 1, "n", codes.OK)
		for node, s := range c.Servers {
			charge(node, "before", "noon", http.StatusOK)
			charge(node, "after", "noon", http.StatusOK)
			charge(node, "after", "later", http.StatusUnprocessableEntity)
			add(node, 1, "n", codes.OK)
			add(node, 2, "n", codes.OK)
			add(node, 2, "other", codes.InvalidArgument)
			c.must(s.Stop())
			c.must(s.Start())
			c.must(c.AwaitLeaders(t.Context()))
		}
		billing := c.withCertificate("billing", 0)
		billing.get(keys[0]).wantBody("-20")
		billing.get(keys[0] + "n").wantBody("2")
	})
}

func TestAnIdempotencyKeyIsFreeAgainAfterItExpires(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.add("n?by=1", 1, "Idempotency-Key: k")
		time.Sleep(6 * time.Minute)
		a.add("n?by=2", 3, "Idempotency-Key: k")
	})
}

func TestP3_AnIdempotencyKeyIsRefusedOnlyForTheSameKeys(t *testing.T) {
	withTenants(t, shardmap.NewestLevel, 1, func(t *testing.T, c *cluster) {
		const order = "Idempotency-Key: order-1"
		billing := c.withCertificate("billing", 0)
		for i := range 8 {
			key := fmt.Sprint("billing/", i)
			billing.add(key, 1, order)
			billing.add(key, 1, order)
			billing.do("POST", "/v1/counters/"+key+"?by=2", "", order).want(http.StatusUnprocessableEntity)
			billing.do("DELETE", "/v1/kv/"+key, "", order).want(http.StatusUnprocessableEntity)
		}

		const a, b = `{"op": "add", "key": "billing/{t}a", "by": 1}`, `{"op": "add", "key": "billing/{t}b", "by": 1}`
		billing.do("POST", "/v1/txn", `{"then": [`+a+`,`+b+`]}`, order).want(http.StatusOK)
		billing.do("POST", "/v1/txn", `{"then": [`+b+`,`+a+`,`+a+`]}`, order).want(http.StatusUnprocessableEntity)
		billing.add("billing/{t}a", 2, order)
	})
}
