package clients

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// A coordinator without a replica of a shard hears of its election only by asking another voter.
func TestCrossShardCommitsLeaveASilentLeader(t *testing.T) {
	for _, silent := range []int{2, 4} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Nodes: 5})
			c.PlaceOn(t, 2, c.Servers[0], c.Servers[1], c.Servers[3])
			c.PlaceOn(t, 3, c.Servers[2:]...)
			c.LeadBy(t, 2, c.Servers[0])
			c.LeadBy(t, 3, c.Servers[silent])
			app := openApplication(t, c)
			commit := func() {
				t.Helper()
				ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second) // less than a connection needs to time out
				defer cancel()
				if _, err := app.Txn().Then(client.OpPut(c.KeyOf(2), nil), client.OpPut(c.KeyOf(3), nil)).Commit(ctx, client.CrossSlot()); err != nil {
					t.Fatal(err)
				}
			}
			commit()
			nodetest.EachLink(c.Servers[silent:silent+1], c.Servers, c.Network.CutBoth)
			commit()
		})
	}
}
