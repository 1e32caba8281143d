package kvtest

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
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

// Nodes retain extra history for a watch of all data only while it is connected.
func TestP6_ASlowWatchOfAllDataStaysConnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const puts = 36 // more than the buffer of one watch
		var own atomic.Int32
		c := NewServer(t, WithShards(1)).Client(onStream(func(method string) error {
			if method == kvv1.KV_Watch_FullMethodName {
				own.Add(1)
			}
			return nil
		}))
		slow, value := established(t, c, prefixes("")), strings.Repeat("x", 900<<10)
		for i := range puts {
			put(t, c, fmt.Sprint("k", i), value)
			synctest.Wait()
		}
		want(t, "streams of its own", own.Load(), 1)
		for i := range puts {
			want(t, "key", slow.next(t, client.ChangeSet).Events[0].Key, fmt.Sprint("k", i))
		}
	})
}
