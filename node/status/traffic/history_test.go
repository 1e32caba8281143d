package traffic

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/histogram"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver"
)

// write has the node serve writes of the key "foo" that each took the same time.
func (n *testNode) write(count int, took time.Duration) {
	var h histogram.Histogram
	h.Observe(took, uint64(count))
	n.locked(func() { n.totals.add(TotalsOf(kvserver.Latencies{Writes: h.Snapshot()}, nil)) })
	n.Served(2, true, numbered(func(int) string { return "foo" }), 0, count)
}

func TestHistoryIsRecordedWithoutAReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, 1)
		sleep(time.Minute)
		n.locked(func() { n.disk = Disk{DataBytes: 7, LogBytes: 3} })
		n.write(600, 3*time.Millisecond)
		sleep(time.Minute)
		n.locked(func() {
			n.totals.add(TotalsOf(kvserver.Latencies{}, []kvserver.OpCount{
				{Result: kverr.Unavailable, Count: 10}, {Result: kverr.NotLeader, Count: 100}, {Result: kverr.CondFailed, Count: 100},
			}))
		})
		n.Failed()
		sleep(time.Minute)
		n.locked(func() { n.disk.DataBytes = 9 })

		h := n.History(0)
		if len(h.Points) != 36 {
			t.Fatalf("%d points for three minutes, want 36", len(h.Points))
		}
		for i, p := range h.Points {
			writes, errors, data := map[int]float64{12: 120}[i], map[int]float64{24: 2}[i], uint64(0)
			if i == 35 {
				data = 9
			} else if i >= 12 {
				data = 7
			}
			if p.Rate.Writes != writes || p.Errors != errors || p.DataBytes != data || (p.WriteLatency != nil) != (writes > 0) {
				t.Errorf("point %d is %v, want %v writes/s, %v errors/s and %d bytes", i, p, writes, errors, data)
			}
		}
		if l := h.Points[12].WriteLatency; l.GetP50Us() != 2400 || l.GetP99Us() != 3184 {
			t.Errorf("the latency is %v, want quantiles within the bucket from 1.6 to 3.2 ms", l)
		}
		if len(h.Heat) != 1 || h.Heat[0].UnixUs != h.Points[11].UnixUs || h.Heat[0].Rates[12182/128] != 10 {
			t.Errorf("the heat is %v, want 10 keys/s around slot 12182 in the second minute", h.Heat)
		}
		for span, points := range map[time.Duration]int{time.Microsecond: 1, time.Minute: 12, 1<<63 - 1: 36} {
			if got := len(n.History(uint64(span.Microseconds())).Points); got != points {
				t.Errorf("%d points for a span of %v, want %d", got, span, points)
			}
		}
	})
}

func TestHistoryKeepsAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, 1)
		n.locked(func() { n.disk.DataBytes = 7 })
		for range 2 * keptSeconds / pointSeconds {
			n.write(5, time.Millisecond)
			sleep(pointSeconds * time.Second)
		}
		if h := &n.history; len(h.totals) > 722 || len(h.disk) > 722 || len(h.heat) > 62 {
			t.Errorf("it holds %d totals, %d disk readings and %d heat columns", len(h.totals), len(h.disk), len(h.heat))
		}
		if h := n.History(0); len(h.Points) != 720 || h.Points[0].Rate.Writes != 1 {
			t.Errorf("%d points, beginning with %v", len(h.Points), h.Points[0])
		}
		sleep(2 * time.Hour)
		if h := n.History(0); len(h.Points) != 720 || h.Points[0].Rate.Writes != 0 || h.Points[0].DataBytes != 7 || len(h.Heat) != 0 {
			t.Errorf("after idle hours: %d points, beginning with %v, and %d heat columns", len(h.Points), h.Points[0], len(h.Heat))
		}
	})
}

func TestRecordingSurvivesAClockThatJumps(t *testing.T) {
	for _, jump := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			n := startNode(t, 1)
			n.read(window, 100, func(int) string { return "before" })
			n.clock.offset.Store(jump.Microseconds())
			n.read(window+1, 20, every(1))
			wantOnlyHot(t, n.Traffic(nil, 0), "hot", 20)
			n.write(5, time.Millisecond)
			sleep(4 * time.Second)
			if h := n.History(0); len(h.Points) == 0 || h.Points[len(h.Points)-1].Rate.Writes != 1 || len(h.Heat) != 1 {
				t.Errorf("after a jump of %v: %d points and %d heat columns", jump, len(h.Points), len(h.Heat))
			}
		})
	}
}
