package httpport

import (
	"net/http"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestT1_AnIdempotencyKeyLastsFiveMinutesOfShardTime(t *testing.T) {
	const crossShard = `{"cross_slot": true, "then": [{"op": "add", "key": "{bar}", "by": 5}, {"op": "add", "key": "{foo}", "by": 5}]}`
	var skews nodetest.Skews
	withCluster(t, nodetest.Options{Clock: skews.Clock}, func(t *testing.T, c *nodetest.Cluster) {
		send := func(a *caller) {
			// Each is the first request in its shard's table, where an earlier one could prolong it.
			a.do("POST", "/v1/counters/{foo}n?by=5", "", "Idempotency-Key: first").want(http.StatusOK)
			a.do("POST", "/v1/txn", crossShard, "Idempotency-Key: second").want(http.StatusOK)
		}
		skews.Set(0, -5*time.Minute)
		send(newCaller(t, c, 0, nil))
		time.Sleep(5*time.Minute - time.Second)
		a := newCaller(t, c, 1, nil)
		send(a)
		a.get("{foo}n").wantBody("5")
		a.get("{bar}").wantBody("5")
	})
}
