package headroom

import (
	"slices"

	"github.com/ringfort/ringfort/internal/bulk"
)

// A few requests say little. A loss is therefore diluted with so many undisturbed requests per window, or
// with a caller that waits for this part of the time.
const (
	slackRequests = 25
	slackCaller   = 0.1
)

// clients rates the reads or the writes of one node. Clients with a fixed rate show harm as latency.
// Those that wait for each response also send less, even if the delay is outside the node.
type clients struct {
	byLatency, byRate limit
	latency           baseline // in seconds
	rate              baseline // per second
}

func (c *clients) limit() limit { return min(c.byLatency, c.byRate) }

func (c *clients) observe(past period, served bulk.Served) {
	count, waited, seconds := float64(served.Count), served.Latency.Seconds(), past.length.Seconds()
	if past.baseline || past.speedup == 1 && !c.rate.known() {
		c.rate.add(count/seconds, past.baseline)
		if count > 0 {
			c.latency.add(waited/count, past.baseline)
		}
		return
	}
	if past.calm || !c.rate.known() && count > 0 { // a new receiver holds the rate until the next baseline
		return
	}
	expected := c.rate.value() * seconds
	c.byRate.adjust((expected - count) / (expected + slackRequests))
	// Clients that have arrived since the baseline have none, so all of their waiting counts.
	c.byLatency.adjust((waited - count*c.latency.value()) / (waited + slackCaller*seconds))
}

// baseline is the median of the last three measurements, which hides a single pause.
type baseline struct {
	samples []float64
	// provisional says that the only sample is from a window in which other senders were not calm.
	provisional bool
}

func (b *baseline) known() bool { return len(b.samples) > 0 }

func (b *baseline) add(sample float64, calm bool) {
	if b.provisional {
		b.samples = nil
	}
	b.provisional = !calm
	b.samples = append(b.samples[max(0, len(b.samples)-2):], sample)
}

// value is 0 without samples.
func (b *baseline) value() float64 {
	if !b.known() {
		return 0
	}
	sorted := slices.Sorted(slices.Values(b.samples))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
