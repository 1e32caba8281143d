package executor

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/internal/clientmem"
)

func TestTheBufferOfASlowWatchIsChargedToThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const puts, valueBytes = 10, 100 << 10
		c := kvtest.NewServer(t, kvtest.WithShards(1)).Client()
		pool := clientmem.NewPool(64<<20, func() error { return client.ErrOverloaded })
		held := 0
		for _, err := range chargedWatch(t.Context(), pool, c, []client.Keys{client.Prefix("k")}, nil) {
			for i := 0; i < puts && err == nil; i++ {
				_, err = c.Put(t.Context(), fmt.Sprint("k", i), make([]byte, valueBytes))
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // in virtual time, until the changes have arrived
			held = pool.InUse()
			break
		}
		if held < puts*valueBytes-clientmem.Allowance || pool.InUse() != 0 {
			t.Errorf("%d bytes of unread changes were charged as %d, and %d remain", puts*valueBytes, held, pool.InUse())
		}
	})
}
