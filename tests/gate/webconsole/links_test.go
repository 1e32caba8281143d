package webconsole

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestVW1_TheConsoleReportsABrokenLink(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 3}, func(t *testing.T, c cluster, b *browser) {
		c.Network.CutBoth(0, 1)
		time.Sleep(20 * time.Second)
		p := b.open("/ui/").wantText("#health", "n1 is disconnected from n2 (partial partition)")
		if text := p.text("#health"); strings.Contains(text, "not reachable") || strings.Contains(text, "no serving leader") {
			p.failf("want only the broken link")
		}
		b.open("/ui/nodes").wantText("#links", "1 of 2", "Down to n1", "Down to n2", "2 of 2")
		c.Network.CutBoth(0, 2)
		time.Sleep(20 * time.Second)
		p = b.open("/ui/").wantText("#health", "this is only the view of n1", "n2 and n3 may be running")
		if strings.Contains(p.text("#health"), "kvctl shard recover") {
			p.failf("want no advice to recover")
		}
	})
}
