package redisports

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
)

// The leader learns of the watch only from the read indexes that its node asks for, so the test lasts longer
// than the leader remembers one of those.
func TestAWatchOnAFollowerGetsWritesPromptly(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		kv, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
		c.must(err)
		defer kv.Close()
		next := (c.leaderOf(low) + 1) % len(c.Servers)
		s, writes, written := c.connect(plainPort, next), 0, time.Time{}
		for ch, err := range kv.Watch(t.Context(), client.Key(low)) {
			c.must(err)
			switch delay := time.Since(written); {
			case writes == 0:
				c.lead(low, next)
			case len(ch.Events) == 0:
				continue
			case delay > 10*time.Millisecond:
				t.Fatalf("write %d arrived %v after its reply", writes, delay)
			case writes == 30:
				return
			}
			time.Sleep(370 * time.Millisecond)
			s.want("SET "+low+" v", "OK")
			writes, written = writes+1, time.Now()
		}
	})
}
