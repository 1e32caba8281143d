package bulk

import (
	"slices"
	"time"
)

// This file corrects the pressure for repairs, which may use a busy node as long as its clients do not suffer.

const (
	// RepairWindow is how often a sender asks for the pressure.
	RepairWindow = 250 * time.Millisecond
	// Each period begins with two calm windows. It follows the wall clock, so that all nodes are calm together.
	period = 16 * RepairWindow

	// wholeLoss is the part of their rate that clients lose to a repair, on average.
	wholeLoss = 0.2
	// firstLoss is what they may lose beyond the baseline at the floor, so that a repair can leave it. The first
	// baseline can lack the harm of the floor, which is about 0.05 for the disks of TestARepairYieldsToClients.
	firstLoss = 0.07
	// gain lets the pressure fall from 1 to 0 in about three seconds, and a repair to a fifth in one window.
	gain = 0.6

	// A few requests say little. A loss is therefore diluted with so many undisturbed requests per window, or
	// with a caller that waits for this part of the time.
	slackRequests = 25
	slackCaller   = 0.1
)

// slowdown is an integral controller, which raises the pressure while the node's clients lose more than they
// should, and lowers it otherwise. It does not need to know whether the CPU, a disk or a link is scarce. Its
// states last for a window each:
//
//   - Draining. The pressure is 1, so all senders return to their floor, and queues empty.
//   - Measuring. The pressure is still 1, and the clients' rate and latency become the baseline. The first
//     window is of this kind, because there is no baseline yet.
//   - Comparing, for the rest of the period.
//
// TestSN12_ClientsKeepTheirRate is the evidence for the constants.
type slowdown struct {
	began         time.Time // the current window
	state         slowdownState
	reads, writes clients // apart, because many quick reads would hide the harm to writes
}

type slowdownState int

const (
	draining slowdownState = iota
	measuring
	comparing
)

// RepairPressure returns the pressure on the repairs that can delay this node's clients. It begins at
// [Budget.Pressure], and then follows what the clients lose. A strained node counts as losing everything.
func (b *Budget) RepairPressure(strained bool) float64 {
	reads, writes := b.clients.Reads.Total(), b.clients.Writes.Total()
	start := b.Pressure()
	b.mu.Lock()
	defer b.mu.Unlock()
	s, now := &b.slowdown, time.Now()
	switch elapsed := now.Sub(s.began); {
	case elapsed >= remembered:
		*s = slowdown{now, measuring, clients{total: reads, pressure: start}, clients{total: writes, pressure: start}}
	case elapsed >= RepairWindow*4/5: // the questions of several senders share a window
		s.reads.endWindow(s.state, elapsed, reads, strained)
		s.writes.endWindow(s.state, elapsed, writes, strained)
		s.began = now
		s.state = min(slowdownState(now.UnixNano()%int64(period)/int64(RepairWindow)), comparing)
	}
	if s.state != comparing {
		return 1
	}
	return max(s.reads.pressure, s.writes.pressure)
}

// clients rates the reads or the writes of a node.
type clients struct {
	total    Served // when the window began
	pressure float64
	latency  baseline // in seconds
	rate     baseline // per second
}

func (c *clients) endWindow(state slowdownState, length time.Duration, total Served, strained bool) {
	served := total.Since(c.total)
	c.total = total
	count, waited := float64(served.Count), served.Latency.Seconds()
	seconds := length.Seconds()
	switch {
	case strained:
		c.adjust(1)
	case state == measuring:
		c.rate.add(count / seconds)
		if count > 0 {
			c.latency.add(waited / count)
		}
	case state == comparing:
		// Clients with a fixed rate show harm as latency. Those that wait for each response also send less, even
		// if the delay is outside the node. All waiting counts for those that have arrived since the baseline.
		expected := c.rate.median() * seconds
		byRate := (expected - count) / (expected + slackRequests)
		byLatency := (waited - count*c.latency.median()) / (waited + slackCaller*seconds)
		if c.pressure == 1 { // requests that are missing even at the floor have gone elsewhere, as after an election
			c.rate.add(count / seconds)
		}
		c.adjust(max(byRate, byLatency, -wholeLoss)) // one lucky window must not cause a leap
	}
}

func (c *clients) adjust(loss float64) {
	// The baseline already includes the harm of the floor, which is taken to be in proportion to the rate.
	tolerated := wholeLoss - (wholeLoss-firstLoss)/Repair.Speedup(c.pressure)
	c.pressure = ramp(c.pressure+gain*(loss-tolerated), 0, 1)
}

// baseline holds the last three measurements, whose median hides a single pause.
type baseline []float64

func (b *baseline) add(sample float64) { *b = append((*b)[max(0, len(*b)-2):], sample) }

// median is 0 without samples.
func (b baseline) median() float64 {
	if len(b) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(b))
	return (sorted[(len(b)-1)/2] + sorted[len(b)/2]) / 2
}
