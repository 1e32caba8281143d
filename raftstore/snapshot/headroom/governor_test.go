package headroom

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/shardmap"
)

// model is a node with clients that wait for each response, and the senders whose repairs delay them.
type model struct {
	senders, bystanders int
	// keeps returns the part of their rate that the clients keep at the sum of the senders' speedups.
	keeps func(speedup float64) float64
	// outside hides the delay from the node's latency, and fixedRate hides it from the number of requests.
	outside, fixedRate bool
	noise              float64
}

// run returns the mean speedup of a sender and the mean of what the clients keep, over five minutes.
func (m model) run() (speedup, kept float64) {
	const windows = 1200
	random := rand.New(rand.NewPCG(1, 2))
	governors := make([]Governor, max(1, m.senders))
	totals := make([]bulk.Served, 1+m.bystanders)
	for w := range Window(windows) {
		sum := 0.0
		for i := range governors {
			reports := make(map[shardmap.NodeID]*Report)
			for node, total := range totals {
				reports[shardmap.NodeID(rune('a'+node))] = &Report{Writes: total}
			}
			sum += governors[i].Next(w, timeOf(w), reports)
		}
		speedup += sum / float64(len(governors)) / windows
		kept += m.keeps(sum) / windows
		for node := range totals {
			pace := max(0.1, 1+m.noise*random.NormFloat64())
			if node == 0 {
				pace *= m.keeps(sum)
			}
			count, latency := 1000*pace, float64(time.Millisecond)/pace
			if m.outside {
				latency = float64(time.Millisecond)
			}
			if m.fixedRate {
				count = 1000
			}
			totals[node].Count += uint64(count)
			totals[node].Latency += time.Duration(count * latency)
		}
	}
	return speedup, kept
}

func timeOf(w Window) time.Time { return time.Unix(0, 0).Add(time.Duration(w) * WindowLength) }

// share is a resource of which the default rate takes some part from the clients.
func share(part float64) func(float64) float64 {
	return func(speedup float64) float64 { return max(0.02, 1-part*speedup) }
}

// knee is a resource that costs nothing until it is used up.
func knee(speedup float64) float64 {
	if speedup > 10 {
		return 0.1
	}
	return 1
}

func TestSN12_ClientsKeepTheirRate(t *testing.T) {
	for name, test := range map[string]struct {
		model
		speedup, kept float64
	}{
		"no harm":                  {model{keeps: share(0)}, 25, 0.99},
		"no harm, but noise":       {model{keeps: share(0), bystanders: 10, noise: 0.2}, 10, 0.99},
		"a large machine":          {model{keeps: share(0.03)}, 5, 0.75},
		"a small machine":          {model{keeps: share(0.125)}, 1.4, 0.75},
		"a sudden limit":           {model{keeps: knee}, 5, 0.75},
		"two senders":              {model{keeps: share(0.03), senders: 2}, 2.5, 0.75},
		"six senders":              {model{keeps: share(0.01), senders: 6}, 2.5, 0.75},
		"delay outside the node":   {model{keeps: share(0.03), outside: true}, 5, 0.75},
		"clients of a fixed rate":  {model{keeps: share(0.03), fixedRate: true}, 5, 0.75},
		"noise":                    {model{keeps: share(0.03), bystanders: 10, noise: 0.1}, 4, 0.75},
		"harm at the default rate": {model{keeps: share(0.4)}, 1, 0.55},
	} {
		speedup, kept := test.run()
		t.Logf("%s: the speedup is %.1f, and clients keep %.2f", name, speedup, kept)
		if speedup < test.speedup || kept < test.kept {
			t.Errorf("%s: want at least %.1f and %.2f", name, test.speedup, test.kept)
		}
	}
}

func TestSN12_TroubleEndsTheSpeedup(t *testing.T) {
	for name, report := range map[string]func(windows int) *Report{
		"no answer": func(int) *Report { return nil },
		"strain":    func(int) *Report { return &Report{Strained: true} },
		"new clients": func(windows int) *Report {
			return &Report{Reads: bulk.Served{Count: uint64(100 * windows), Latency: time.Duration(windows) * time.Second}}
		},
	} {
		var g Governor
		next := func(w Window, r *Report) float64 {
			return g.Next(w, timeOf(w), map[shardmap.NodeID]*Report{"sender": {}, "receiver": r})
		}
		const from = 2*windowsPerPeriod + 4
		speedup := 0.0
		for w := range Window(from) {
			speedup = next(w, &Report{})
		}
		if speedup != MaxSpeedup {
			t.Fatalf("an idle cluster allows a speedup of only %.1f", speedup)
		}
		for i := range 4 {
			speedup = next(from+Window(i), report(i+1))
		}
		if speedup != 1 {
			t.Errorf("%s: the speedup is %.1f after a second", name, speedup)
		}
	}
}

func TestAWindowBeginsAtTheNearestBoundary(t *testing.T) {
	for _, early := range []time.Duration{-time.Millisecond, 0, time.Millisecond} {
		if w, left := WindowAt(7*WindowLength - early); w != 7 || left != WindowLength+early {
			t.Errorf("%v early, it is window %d with %v left", early, w, left)
		}
	}
}
