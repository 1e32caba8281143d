package bulk

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// repairModel is a node with clients that wait for each response, and the senders whose repairs delay them.
type repairModel struct {
	senders, bystanders int
	// keeps returns the part of their rate that the clients keep at the sum of the senders' speedups.
	keeps func(speedup float64) float64
	// outside hides the delay from the node's latency, and fixedRate hides it from the number of requests.
	outside, fixedRate bool
	noise              float64
}

// run returns the mean speedup of a sender and the mean of what the clients keep, over five minutes.
func (m repairModel) run() (speedup, kept float64) {
	const windows = 1200
	random := rand.New(rand.NewPCG(1, 2))
	var nodes []*Budget
	for range 1 + m.bystanders {
		nodes = append(nodes, NewBudget(new(Activity), 2))
	}
	for range windows {
		sum, senders := 0.0, max(1, m.senders)
		for range senders {
			pressure := 0.0
			for _, node := range nodes {
				pressure = max(pressure, node.RepairPressure(false))
			}
			sum += Repair.Speedup(pressure)
		}
		speedup += sum / float64(senders) / windows
		kept += m.keeps(sum) / windows
		for i, node := range nodes {
			pace := max(0.1, 1+m.noise*random.NormFloat64())
			if i == 0 {
				pace *= m.keeps(sum)
			}
			count, latency := 1000*pace, float64(time.Millisecond)/pace
			if m.outside {
				latency = float64(time.Millisecond)
			}
			if m.fixedRate {
				count = 1000
			}
			node.clients.Writes.Add(int(count), time.Duration(latency))
		}
		time.Sleep(RepairWindow)
	}
	return speedup, kept
}

// takes is a resource of which the floor takes some part from the clients.
func takes(part float64) func(float64) float64 {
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
		model         repairModel
		speedup, kept float64
	}{
		"no harm":                  {repairModel{keeps: takes(0)}, 25, 0.99},
		"no harm, but noise":       {repairModel{keeps: takes(0), bystanders: 10, noise: 0.2}, 10, 0.99},
		"a large machine":          {repairModel{keeps: takes(0.03)}, 5, 0.75},
		"a small machine":          {repairModel{keeps: takes(0.125)}, 1.4, 0.75},
		"a sudden limit":           {repairModel{keeps: knee}, 5, 0.75},
		"two senders":              {repairModel{keeps: takes(0.03), senders: 2}, 2.5, 0.75},
		"six senders":              {repairModel{keeps: takes(0.01), senders: 6}, 2.5, 0.75},
		"delay outside the node":   {repairModel{keeps: takes(0.03), outside: true}, 5, 0.75},
		"clients of a fixed rate":  {repairModel{keeps: takes(0.03), fixedRate: true}, 5, 0.75},
		"noise":                    {repairModel{keeps: takes(0.03), bystanders: 10, noise: 0.1}, 4, 0.75},
		"harm at the default rate": {repairModel{keeps: takes(0.4)}, 1, 0.55},
	} {
		synctest.Test(t, func(t *testing.T) {
			speedup, kept := test.model.run()
			t.Logf("%s: the speedup is %.1f, and clients keep %.2f", name, speedup, kept)
			if speedup < test.speedup-1e-9 {
				t.Errorf("%s: want a speedup of at least %.1f", name, test.speedup)
			}
			if kept < test.kept {
				t.Errorf("%s: want clients to keep at least %.2f", name, test.kept)
			}
		})
	}
}

// askTwice returns the pressure after the first baseline, in a window that is not calm.
func askTwice(b *Budget) float64 {
	time.Sleep(2 * RepairWindow) // virtual time begins with a period
	b.RepairPressure(false)
	time.Sleep(RepairWindow)
	return b.RepairPressure(false)
}

func TestSN12_TroubleEndsTheSpeedup(t *testing.T) {
	for name, c := range map[string]struct {
		strained bool
		reads    int
	}{"strain": {strained: true}, "new clients": {reads: 100}} {
		synctest.Test(t, func(t *testing.T) {
			b := NewBudget(new(Activity), 2)
			pressure := askTwice(b)
			if pressure != 0 {
				t.Fatalf("an idle node has a pressure of %.2f", pressure)
			}
			for range time.Second / RepairWindow {
				b.clients.Reads.Add(c.reads, 10*time.Millisecond)
				time.Sleep(RepairWindow)
				pressure = b.RepairPressure(c.strained)
			}
			if pressure != 1 {
				t.Errorf("%s: the pressure is %.2f after a second", name, pressure)
			}
		})
	}
}

func TestSN12_ARepairBeginsAtTheFloorOnABusyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(new(Activity), 2)
		b.SetStorage(Storage{Applied: busyWrites})
		if got := askTwice(b); got != 1 {
			t.Errorf("the pressure is %.2f", got)
		}
	})
}

func TestClientsThatHaveLeftDoNotHoldARepairAtItsFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(new(Activity), 2)
		for range (3*period + 2*RepairWindow) / RepairWindow {
			b.RepairPressure(false)
			b.clients.Writes.Add(1000, time.Millisecond)
			time.Sleep(RepairWindow)
		}
		for range 3 * time.Second / RepairWindow {
			b.RepairPressure(false)
			time.Sleep(RepairWindow)
		}
		if got := b.RepairPressure(false); got > 0.75 {
			t.Errorf("the pressure is %.2f three seconds after the last request", got)
		}
	})
}
