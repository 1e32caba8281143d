package growth

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
)

// A commit on two shards has five steps. The last, which deletes the record, shares the entry of a later
// one, and concurrent transactions share the entries of the other four.
func TestEntriesPerCommit(t *testing.T) {
	withCluster(t, 3, 6, nil, func(c *cluster) {
		c.settle(5 * time.Second)
		kv := c.client()
		for _, row := range []struct {
			callers, each int
			limit         float64
		}{{1, 60, 4.5}, {16, 20, 2.3}, {64, 8, 0.8}} {
			done := c.count(func() {
				var callers sync.WaitGroup
				for i := range row.callers {
					random := rand.New(rand.NewPCG(*seed, uint64(i)))
					callers.Go(func() { c.commitOnTwoShards(kv, random, row.each) })
				}
				callers.Wait()
			})
			perCommit := func(quantity func(work) uint64) float64 {
				return spreadOf(done, quantity).mean * float64(len(done)) / float64(row.callers*row.each)
			}
			entries := perCommit(func(w work) uint64 { return w.entries })
			c.t.Logf("%d callers: %.2f entries and %.2f syncs per commit", row.callers, entries, perCommit(func(w work) uint64 { return w.syncs }))
			if entries > row.limit {
				c.t.Errorf("with %d callers, a commit may take at most %v entries", row.callers, row.limit)
			}
		}
	})
}

func (c *cluster) commitOnTwoShards(kv *client.Client, random *rand.Rand, commits int) {
	for commits > 0 {
		x, y := fmt.Sprint(random.Uint64()), fmt.Sprint(random.Uint64())
		if rec, _ := c.shardMap().Lookup(shardmap.SlotOf([]byte(x))); rec.Arc.Contains(shardmap.SlotOf([]byte(y))) {
			continue
		}
		_, err := kv.Txn().Then(client.OpPut(x, nil), client.OpPut(y, nil)).Commit(c.t.Context(), client.CrossSlot())
		if err != nil {
			c.t.Error(err)
			return
		}
		commits--
	}
}
