package clients

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// Only the links take virtual time, so the duration of a commit counts its round trips.
func TestRoundTripsOfACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip, shards, commits = 10 * time.Millisecond, 8, 41
		const want = 7 // the median
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: shards, Latency: roundTrip / 2})
		user, rng := newLeaseUser(t, c), rand.New(rand.NewPCG(1, 2))
		for _, n := range []int{2, 3, 8} {
			var trips []float64
			for range commits {
				var puts []client.Op
				for _, i := range rng.Perm(shards)[:n] {
					puts = append(puts, client.OpPut(c.KeyOf(homeShard+shardmap.ShardID(i)), nil))
				}
				began := time.Now()
				if r, err := user.Txn().Then(puts...).Commit(t.Context(), client.CrossSlot()); err != nil || r.VersionsLost {
					t.Fatalf("%+v, %v", r, err)
				}
				trips = append(trips, float64(time.Since(began))/float64(roundTrip))
			}
			slices.Sort(trips)
			t.Logf("%d shards: %.1f", n, trips)
			if median := trips[commits/2]; median > want+0.25 {
				t.Errorf("a commit on %d shards takes %.2f round trips, want %v", n, median, want)
			}
		}
	})
}
