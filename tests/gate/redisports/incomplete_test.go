package redisports

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestBK3_AnIncompleteCollectionSaysWhyItRefuses(t *testing.T) {
	const refusal = "WRONGTYPE the key holds an incomplete collection"
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		kv, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
		c.must(err)
		defer kv.Close()
		half := collection.Patch{Type: collection.List, Replace: true, Incomplete: true, Elements: []collection.Element{{Name: collection.ListName(0)}}}
		_, err = collectionclient.Run(t.Context(), kv, "q", half.Command())
		c.must(err)
		for node := range c.Servers {
			s := c.connect(plainPort, node)
			for _, line := range []string{"LLEN q", "LPOP q", "RPUSH q a", "LMOVE q other LEFT RIGHT", "EVAL return(redis.pcall('LPOP',KEYS[1])) 1 q"} {
				s.want(line, refusal)
			}
			s.want("SET {q}kept v", "OK", "RENAME q {q}kept", refusal, "RENAME q other", refusal, "MOVE q 1", refusal,
				"EVAL return(redis.pcall('RENAME',KEYS[1],KEYS[2])) 2 q {q}kept", refusal, "GET {q}kept", `"v"`)
			s.want("MULTI", "OK", "RPUSH q a", "QUEUED")
			if got := fmt.Sprint(s.do("EXEC")); !strings.Contains(got, refusal) {
				t.Errorf("in a transaction: got %s", got)
			}
			s.want("SET text v", "OK", "LPOP text", "WRONGTYPE Operation against")
			s.want("SET other:text intact", "OK", "MULTI", "OK", "LRANGE q 0 -1", "QUEUED", "GET other:text", "QUEUED")
			if got := fmt.Sprint(s.do("EXEC")); !strings.Contains(got, refusal) || !strings.Contains(got, "intact") {
				t.Errorf("in a read-only transaction: got %s", got)
			}
		}
	})
}

func TestBL5_AWorkerKeepsWaitingWhileItsListIsRestored(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		kv, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
		c.must(err)
		defer kv.Close()
		job := func(i int64) []collection.Element {
			return []collection.Element{{Name: collection.ListName(i), Value: []byte("job")}}
		}
		first := collection.Patch{Type: collection.List, Replace: true, Incomplete: true, Elements: job(0)}
		last := collection.Patch{Type: collection.List, Elements: job(1)}
		write := func(page collection.Patch) {
			_, err := collectionclient.Run(t.Context(), kv, "q", page.Command())
			c.must(err)
		}
		follower := (c.leaderOf("q") + 1) % 3
		s := c.connect(plainPort, follower)

		before := c.park(follower, "BLMOVE q {q}taken RIGHT LEFT 0", `"job"`)
		write(first)
		during := c.park(follower, "BRPOP q 0", `["q" "job"]`)
		s.want("BLPOP q 1", "(nil)", "RPUSH other a b", "2", "BLPOP q other 0", `["other" "a"]`,
			"BLMOVE other q LEFT LEFT 0", "WRONGTYPE the key holds an incomplete collection")
		s.wantBlocked(2)
		write(last)
		before()
		during()

		// With some of these delays, the restore replaces the list between its offer and the pop.
		for delay := range 10 {
			s.want("RPUSH q job", "1")
			wait := s.start("BRPOP q 0", `["q" "job"]`)
			time.Sleep(time.Duration(delay) * time.Millisecond)
			write(first)
			time.Sleep(time.Second)
			write(last)
			wait()
			s.want("DEL q", "1")
		}
	})
}
