package webconsole

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

// series returns the values of every line on the overview, oldest first.
func (b *browser) series() (lines []string) {
	for _, line := range b.open("/ui/").all(".legend li") {
		lines = append(lines, attribute(line, "data-values"))
	}
	return lines
}

func TestUI6_ChartsKeepThePastAndShowTheOutage(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 6}, func(t *testing.T, c cluster, b *browser) {
		for i := range 60 {
			b.put(fmt.Sprint("k", i), "v")
		}
		time.Sleep(12 * time.Second)
		before := b.series()
		wantPast := func(b *browser, when string) {
			t.Helper()
			for i, line := range b.series() {
				// A reader still updates the disk usage of the last point.
				if past := before[i][:strings.LastIndex(before[i], "|")+1]; past == "" || !strings.HasPrefix(line, past) {
					t.Fatalf("%s, line %d has changed from %s to %s", when, i, before[i], line)
				}
			}
		}
		if p := b.open("/ui/"); len(p.all(".bands path"))+len(p.all(".timeline li")) > 0 {
			p.failf("want no outage and no event")
		}
		for i, s := range c.Servers { // One of them is the controller.
			name, other := fmt.Sprint("n", i+1), c.browser((i+1)%3)
			s.Crash(0, rand.New(rand.NewPCG(1, 0)))
			time.Sleep(20 * time.Second)
			wantPast(other, "without "+name)
			other.open("/ui/").wantText("#gaps", name+" since").wantText("#available", "7 of 7", "7 under-replicated")
			must(t, s.Start())
			time.Sleep(12 * time.Second)
			wantPast(c.browser(i), "after the restart of "+name)
			other.open("/ui/traffic").wantText("#gaps", name+" from")
		}
		b = c.browser(0)
		if p := b.open("/ui/events"); p.text(".timeline .kind")+" " != strings.Repeat("restarted unreachable ", 3) {
			p.failf("want each outage and each restart once")
		}
		must(t, c.Servers[1].Stop())
		must(t, c.Servers[2].Stop())
		time.Sleep(12 * time.Second)
		wantPast(b, "without a quorum")
		b.open("/ui/").wantText("#health", "7 of 7 shards").wantText("#available", "0 of 7")
	})
}

func TestNodesShowTheirConnections(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		b.open("/ui/nodes").wantText("#resources .connections", "1 0 0")
	})
}

func TestPagesShowTheChangeHistory(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c cluster, b *browser) {
		b.open("/ui/").wantText("#change-history", "covers the last 24h")
		b.open("/ui/nodes").wantText("#resources .change-history", "of 256 MiB")
		b.open("/ui/shards/2").wantText("#change-history", "24h of history")
	})
}
