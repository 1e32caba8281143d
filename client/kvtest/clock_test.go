package kvtest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
)

func TestAdvanceEndsTheLeaseOfADisconnectedClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(t, WithVirtualTime())
		holder, writer := s.Client(client.WithCache(1<<20), client.WithLeases("k")), s.Client()
		put(t, writer, "k", "old")
		text(t, holder, "k") // registers the prefix
		want(t, "the lease", must[client.Item](t)(holder.Get(t.Context(), "k")).Served.Lease, client.LeaseGranted)
		s.Disconnect(holder)
		synctest.Wait()
		s.Advance(2 * time.Second)
		began := time.Now()
		put(t, writer, "k", "new")
		want(t, "the wait", time.Since(began), 0)
	})
}
