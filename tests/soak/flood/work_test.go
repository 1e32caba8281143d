package flood

import (
	"flag"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

// The bounds suit the default flood. One with more connections or fewer requests needs higher ones.
var (
	maxObjects = flag.Float64("flood.objects", 300, "how many objects the nodes may allocate per refused request")
	maxKiB     = flag.Float64("flood.kib", 40, "how many KiB the nodes may allocate per refused request")
)

// checkWork bounds all that the nodes allocate during a flood, which includes the handshakes of
// refused connections, and the number of those handshakes.
func checkWork(t *testing.T, c *harness.Cluster, greedy *flooder) {
	began := time.Now()
	before := scrapeAll(c)
	awaitRequests(t, greedy)
	after := scrapeAll(c)
	growth := func(series string) float64 {
		if after[series] <= before[series] {
			t.Fatalf("%s is missing, or has not grown during the flood", series)
		}
		return after[series] - before[series]
	}
	refusals := growth(`ringfort_user_refused_total{limit="rate",user="greedy"}`)
	objects := growth("go_memstats_mallocs_total") / refusals
	kib := growth("go_memstats_alloc_bytes_total") / 1024 / refusals
	t.Logf("  the nodes refused %.0f requests, and allocated %.0f objects and %.1f KiB for each", refusals, objects, kib)
	if objects > *maxObjects || kib > *maxKiB {
		t.Errorf("want at most %.0f objects and %.0f KiB per refusal", *maxObjects, *maxKiB)
	}

	most := nodeCount * mostHandshakes(time.Since(began))
	const connections = `ringfort_user_refused_total{limit="connections",user="greedy"}`
	handshakes := after[connections] - before[connections]
	t.Logf("  they spent %.0f handshakes on refused connections", handshakes)
	if handshakes > most {
		t.Errorf("want at most %.0f handshakes", most)
	}
}

// mostHandshakes bounds the refused connections of one node. The node answers only a few at once, and
// keeps the others waiting until the flooder gives up. A slow machine can only lower their number.
func mostHandshakes(period time.Duration) float64 {
	const (
		promptPerSecond = 10
		// streamDelay is the longest wait of a gRPC stream, whose refusal must reach the Go client in time.
		streamDelay = time.Second
	)
	perWorker := func(wait time.Duration) float64 { return 1 + period.Seconds()/wait.Seconds() }
	excess := float64((*factor - 1) * *maxConns)
	streams := excess / float64(len(protocols))
	delayed := (excess-streams)*perWorker(*timeout) + streams*perWorker(min(*timeout, streamDelay))
	return delayed + promptPerSecond*period.Seconds()
}

// awaitRequests waits until each protocol has offered the requests of a whole round, which takes longer
// on a busy machine.
func awaitRequests(t *testing.T, greedy *flooder) {
	perNode := float64(*each) * float64(*maxRate) * duration.Seconds()
	greedy.during(func() {
		for p := range protocols {
			harness.Eventually(t, protocols[p].name+" offers all its requests", *duration+5*time.Minute, func() bool {
				return float64(greedy.counts[p][offered].Load()) >= nodeCount*perNode
			})
		}
	})
}

// scrapeAll adds up each series over the nodes.
func scrapeAll(c *harness.Cluster) harness.Metrics {
	web, err := c.HTTP()
	harness.Check(c.T, err)
	defer web.CloseIdleConnections()
	nodes, err := c.Processes()
	harness.Check(c.T, err)
	sums := harness.Metrics{}
	for _, node := range nodes {
		metrics, err := harness.ScrapeWith(web, node.AdminAddress)
		harness.Check(c.T, err)
		for series, value := range metrics {
			sums[series] += value
		}
	}
	return sums
}
