package scale

import (
	"cmp"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

var growthLimit = flag.Duration("scale.within", 3*time.Minute, "how soon every node of the grown cluster must lead a data shard")

// Six nodes join three under load. With no further command, every node leads a data shard in time,
// and no request fails.
func TestGrowth(t *testing.T) {
	needed(t, "scale-growth")
	const nodes = 9
	c := harness.New(t, directory(t), today(t, 3))
	kv := c.Client()
	data := loadDataset(t, kv, bytesOf(t, cmp.Or(*size, "256MiB")))
	load, checkLoad := startLight(t, kv)
	harness.Eventually(t, "the load runs", time.Minute, func() bool { return load.Writes() > 100 })

	began, last := time.Now(), ""
	c.Apply(today(t, nodes))
	await(t, "every node leads a data shard", *growthLimit-time.Since(began), func() bool {
		shards, led := c.DataShards(), map[string]int{}
		for _, s := range shards {
			if s.Ready && s.Leader.Name != "" {
				led[s.Leader.Name]++
			}
		}
		if now := fmt.Sprintf("%d data shards, led by %v", len(shards), led); now != last {
			t.Logf("%3.0f s: %s", time.Since(began).Seconds(), now)
			last = now
		}
		return len(led) == nodes
	})
	if took := time.Since(began); took > *growthLimit {
		t.Errorf("it took %v", took)
	}
	t.Log(since(load, "from 3 nodes to 9", began))
	awaitRest(c) // No request may fail during the remaining moves either.
	t.Log(since(load, "until nothing moves", began))
	checkLoad()
	data.check(t, kv)
	verify(c)
}
