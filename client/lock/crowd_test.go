package lock

import (
	"flag"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

var crowd = flag.Int("lock.crowd", 60, "how many wait in TestCrowdsDoNotAllTryAtOnce")

// If all who wait tried each time that the lock comes free, the requests would be as many
// as half the square of their number.
func TestCrowdsDoNotAllTryAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		const (
			clients = 20
			answer  = time.Millisecond // what a write takes on a good day
			work    = 10 * time.Millisecond
		)
		requests := s.Delay(kvtest.Match{Kind: kvtest.Txn, Times: kvtest.Forever}, answer)
		first := acquire(t, s.Client(), WithTTL(time.Hour))
		var all sync.WaitGroup
		var free time.Duration
		released := time.Now()
		for range clients {
			c := s.Client(client.WithTimeout(time.Minute))
			for range *crowd / clients {
				all.Go(func() {
					l := acquire(t, c, WithTTL(time.Hour))
					free += time.Since(released)
					time.Sleep(work)
					released = time.Now()
					release(t, l)
				})
			}
		}
		synctest.Wait()
		time.Sleep(time.Second)
		before := requests.Hits()
		released = time.Now()
		release(t, first)
		all.Wait()
		tries := requests.Hits() - before - *crowd - 1 // without the releases
		t.Logf("%d waiters tried %d times; between two of them the lock was free for %v", *crowd, tries, free/time.Duration(*crowd))
		if most := 2 * *crowd; tries > most {
			t.Errorf("%d waiters tried %d times, more than %d", *crowd, tries, most)
		}
	})
}
