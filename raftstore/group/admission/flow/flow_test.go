package flow

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func eachSeed(t *testing.T, test func(t *testing.T, seed uint64)) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { test(t, seed) })
	}
}

func near(t *testing.T, what string, got, want, tolerance float64) {
	t.Helper()
	if got < want*(1-tolerance) || got > want*(1+tolerance) {
		t.Errorf("%s: %.2f MiB/s; want %.2f within %.0f %%", what, got/mib, want/mib, 100*tolerance)
	}
}

// checkSmooth checks that the rate has settled near a capacity, and that no node came near a stall.
func checkSmooth(t *testing.T, m *model, from int, capacity float64) {
	t.Helper()
	rates := m.rates(from)
	near(t, "the median minute", median(rates), capacity, 0.15)
	near(t, "the slowest minute", slices.Min(rates), median(rates), 0.3)
	near(t, "the fastest minute", slices.Max(rates), median(rates), 0.3)
	checkNoStall(t, m)
}

func checkNoStall(t *testing.T, m *model) {
	t.Helper()
	for _, n := range m.nodes {
		if n.mostSublevels > 20 || n.mostMemTables > 4 {
			t.Errorf("%s had %d sublevels and %d memtables", n.id, n.mostSublevels, n.mostMemTables)
		}
	}
}

func TestSaturatingWritesSettleAtTheCapacity(t *testing.T) {
	for _, capacity := range []float64{3 * mib, 10 * mib, 50 * mib} {
		for _, shards := range []int{1, 6} {
			t.Run(fmt.Sprintf("%.0f MiB/s, %d leaders", capacity/mib, shards), func(t *testing.T) {
				eachSeed(t, func(t *testing.T, seed uint64) {
					m := newModel(seed, shards, 4*capacity/float64(shards), capacity, capacity, capacity)
					m.run(40)
					checkSmooth(t, m, 15, capacity)
					for _, s := range m.shards {
						if s.selector.Exempt() != "" {
							t.Errorf("%s is exempt among equal nodes", s.selector.Exempt())
						}
					}
				})
			})
		}
	}
}

func TestSlowFlushesLimitWritesToo(t *testing.T) {
	m := newModel(1, 1, 30*mib, 100*mib, 100*mib, 100*mib)
	for _, n := range m.nodes {
		n.flushRate = 10 * mib
	}
	m.run(15)
	checkSmooth(t, m, 3, 10*mib)
}

func TestNothingIsDelayedBelowTheCapacityOrAfterAnOverload(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		m := newModel(seed, 1, 5*mib, 10*mib, 10*mib, 10*mib)
		m.run(10)
		near(t, "the slowest minute", slices.Min(m.rates(0)), 5*mib, 0.001)
		m.shards[0].demand = 40 * mib
		m.run(10)
		m.shards[0].demand = mib
		m.run(3)
		if limit, limited := m.shards[0].pacer.Limit(); limited {
			t.Errorf("the limit is still %+v", limit)
		}
	})
}

func TestALightShardKeepsItsRateBesideHeavyOnes(t *testing.T) {
	m := newModel(1, 3, 20*mib, 10*mib, 10*mib, 10*mib)
	m.shards[0].demand = mib
	m.run(30)
	near(t, "the light shard", median(m.shards[0].minutes[10:]), mib, 0.01)
	for _, s := range m.shards[1:] {
		near(t, "a heavy shard", median(s.minutes[10:]), 4.5*mib, 0.15)
	}
}

func TestASomewhatSlowerFollowerSetsThePace(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		m := newModel(seed, 1, 40*mib, 10*mib, 10*mib, 7*mib)
		m.run(40)
		near(t, "the median minute", median(m.rates(15)), 7*mib, 0.15)
		if s := m.shards[0]; s.selector.Exempt() != "" || s.lag(2) > memTable {
			t.Errorf("%q is exempt, and the follower lacks %d bytes", s.selector.Exempt(), s.lag(2))
		}
	})
}

func TestFC3_OneSlowFollowerIsExemptAndProtectsItself(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		m := newModel(seed, 1, 30*mib, 10*mib, 10*mib, mib)
		m.nodes[2].flushRate = 40 * mib
		m.run(30)
		checkSmooth(t, m, 10, 10*mib)
		if got := m.shards[0].selector.Exempt(); got != "n2" {
			t.Errorf("%q is exempt; want n2", got)
		}
	})
}

func TestFC3_AFollowerThatTheQuorumNeedsIsNotExempt(t *testing.T) {
	m := newModel(1, 1, 12*mib, 20*mib, 20*mib, 3*mib)
	m.nodes[1].down = true
	m.run(40)
	checkSmooth(t, m, 15, 3*mib)
}

func TestFC3_OnlyOneOfTwoSlowFollowersIsExempt(t *testing.T) {
	m := newModel(1, 1, 12*mib, 100*mib, 3*mib, 3*mib)
	m.run(40)
	checkSmooth(t, m, 15, 3*mib)
}

// The limit is either the storage of all nodes, or something that no budget shows, such as the network.
func TestFC3_AFollowerThatReturnsCatchesUpUnderSaturatingLoad(t *testing.T) {
	for name, capacity := range map[string]float64{"storage": 10 * mib, "replication": 1000 * mib} {
		t.Run(name, func(t *testing.T) {
			eachSeed(t, func(t *testing.T, seed uint64) {
				m := newModel(seed, 1, 30*mib, capacity, capacity, capacity)
				m.run(15)
				m.nodes[2].down = true
				m.run(1)
				m.nodes[2].down = false
				m.run(4)
				if lag := m.shards[0].lag(2); lag > memTable {
					t.Errorf("after four minutes it lacks %d MiB", lag/mib)
				}
				near(t, "the slowest minute", slices.Min(m.rates(15)), min(capacity, 30*mib), 0.4)
				checkNoStall(t, m)
			})
		})
	}
}

func TestAFollowerThatStandsStillAsksForNothing(t *testing.T) {
	var in Intake
	for i := range uint64(50) {
		in.Observe(Progress{At: time.Duration(i) * tick, Bytes: min(i, 10) * mib, Applied: min(i, 10), Committed: i})
		if budget := in.Budget(Unlimited, 0); budget != Unlimited {
			t.Fatalf("step %d: it asks for %.0f bytes per second", i, budget)
		}
	}
}

func TestFC2_UrgentWritesDelayTheOthersOnlySoLong(t *testing.T) {
	var p Pacer
	p.Set(0, Limit{Rate: mib})
	p.Charge(100*mib, true)
	p.Charge(1, false)
	if d := p.Delay(0, 0); d < maxUrgentDebt/2 || d > maxUrgentDebt {
		t.Errorf("the next write waits for %v", d)
	}
}
