package kvtest

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clientmem"
)

func TestP6_ASlowWatchPausesAndBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const puts, poolBytes = 100, 1 << 20
		c := NewServer(t, WithShards(1)).Client()
		pool := clientmem.NewPool(poolBytes, func() error { return client.ErrOverloaded })
		quick, seen := established(t, c, prefixes("k")), 0
		for ch, err := range c.Watch(clientmem.WithWatchAccount(t.Context(), pool.NewAccount()), client.Prefix("k")) {
			if err != nil {
				t.Fatal(err)
			}
			if ch.Kind == client.ChangeSet {
				want(t, "the slow watch", ch.Events[0].Key, fmt.Sprint("k", seen))
				if seen++; seen == puts {
					break
				}
				continue
			}
			for i := range puts {
				put(t, c, fmt.Sprint("k", i), strings.Repeat("x", 10<<10))
				want(t, "the quick watch", quick.next(t, client.ChangeSet).Events[0].Key, fmt.Sprint("k", i))
			}
			time.Sleep(2 * time.Minute) // a pause is not an outage
			if used := pool.InUse(); used == 0 || used > poolBytes/8 {
				t.Errorf("the slow watch holds %d bytes", used)
			}
		}
		want(t, "memory after the watch", pool.InUse(), 0)
	})
}
