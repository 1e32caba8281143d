package resp_test

import (
	"fmt"
	"strings"
	"testing"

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
			for _, line := range []string{"LLEN q", "LPOP q", "RPUSH q a", "BLPOP q 1", "LMOVE q other LEFT RIGHT", "EVAL return(redis.pcall('LPOP',KEYS[1])) 1 q"} {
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
