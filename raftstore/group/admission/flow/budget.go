package flow

import (
	"math"
	"time"
)

// backlog is the range in which a measure of waiting work causes pressure.
type backlog struct{ free, target float64 }

func (b backlog) pressure(size float64) float64 { return (size - b.free) / (b.target - b.free) }

var (
	// The sublevels of level 0 rise and fall by half a dozen with the cycle of compactions. Their
	// average sets the budget, so that clients do not feel that cycle.
	averageSublevels = backlog{free: 5, target: 11}
	// Their current number matters only beyond the usual peaks, and leaves the minimum at 19.
	peakSublevels = backlog{free: 11, target: 15}
	// A node whose flushes keep up has one memtable, or two while it flushes.
	averageMemTables = backlog{free: 2, target: 2.5}
)

const (
	// recentWindow smooths what changes quickly.
	recentWindow = 3 * time.Second
	// releaseWindow is how slowly a peak of pressure is forgotten.
	releaseWindow = 20 * time.Second
	// A cycle of compactions takes about as long as filling cycleMemTables, within these limits.
	cycleMemTables     = 8
	minCycle, maxCycle = 20 * time.Second, 5 * time.Minute

	// minRate is the lowest budget. What it lets through is left to the hard limits near a stall.
	minRate = 64 << 10
	// minAbsorbed is assumed of a node that has had too few writes to show what it can absorb.
	minAbsorbed = 512 << 10
)

// Storage is a sample of a node's state database.
type Storage struct {
	At time.Duration
	// Applied is the total size of the log entries that were applied, and Flushed that of the tables
	// that were added to level 0.
	Applied, Flushed uint64
	// Level0 and MemTables are current sizes.
	Level0, MemTables uint64
	Sublevels         int
}

// Budget derives the rate at which a node can take entries. It is not safe for concurrent use.
type Budget struct {
	memTable float64
	last     Storage
	begun    bool

	sublevels, memTables float64 // averages
	peak                 float64 // of pressure
	recent               meter   // of applied entries
	// These cover the time under pressure: only then does the database show what it can absorb.
	applied, flushed, compacted, absorbed meter
}

// NewBudget returns the budget of a node with memtables of the given size.
func NewBudget(memTableBytes uint64) *Budget { return &Budget{memTable: float64(memTableBytes)} }

// Observe takes the next sample and returns the node's budget.
func (b *Budget) Observe(s Storage) float64 {
	last := b.last
	if !b.begun {
		last, b.begun = s, true
	}
	b.last = s
	step, cycle := s.At-last.At, b.cycle()
	applied, flushed := float64(s.Applied-last.Applied), float64(s.Flushed-last.Flushed)
	b.recent.add(applied, step, recentWindow)
	factor := b.factor(s, step, cycle)
	if math.IsInf(factor, 1) {
		b.applied, b.absorbed, b.flushed, b.compacted = b.recent, b.recent, meter{}, meter{}
		return Unlimited
	}
	b.applied.add(applied, step, cycle)
	b.flushed.add(flushed, step, cycle)
	b.compacted.add(flushed+float64(last.Level0)-float64(s.Level0), step, cycle)
	b.absorbed.add(b.drainRate()*step.Seconds(), step, cycle) // compactions end in large steps
	return max(max(b.absorbed.rate(), minAbsorbed)*factor, minRate)
}

func (b *Budget) cycle() time.Duration {
	seconds := cycleMemTables * b.memTable / max(b.absorbed.rate(), 1)
	return time.Duration(min(max(seconds, minCycle.Seconds()), maxCycle.Seconds()) * float64(time.Second))
}

// factor is the multiple of the absorbed rate that the fullest stage allows.
func (b *Budget) factor(s Storage, step, cycle time.Duration) float64 {
	sublevels := float64(s.Sublevels)
	if sublevels < averageSublevels.free { // no part of a cycle: the overload is over
		cycle /= 4
	}
	b.sublevels = approach(b.sublevels, sublevels, step, cycle)
	b.memTables = approach(b.memTables, float64(s.MemTables)/b.memTable, step, recentWindow)
	now := min(max(peakSublevels.pressure(sublevels), averageMemTables.pressure(b.memTables), -1), 2)
	b.peak = max(now, approach(b.peak, now, step, releaseWindow))
	// The average lags, so a full response to it would overshoot.
	return min(gain(b.peak), math.Sqrt(gain(averageSublevels.pressure(b.sublevels))))
}

// drainRate is the rate of entries whose data leaves level 0. Tables and entries differ in size, so
// it is the applied rate times the part of the flushed bytes that compactions have kept up with.
func (b *Budget) drainRate() float64 {
	keptUp := (max(b.compacted.bytes, 0) + b.memTable/2) / (b.flushed.bytes + b.memTable/2)
	return b.applied.rate() * keptUp
}

// Share is the part of a node's budget that each of its replicas may use, given the total of their
// recent rates and the highest. Those that want more all get the same, and the others leave them what
// they do not use.
func Share(budget, total, highest float64) float64 {
	if budget == Unlimited || highest == 0 {
		return budget
	}
	return budget * highest / total
}
