package torture

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

// plan is what a seed decides: sequences of faults, each one fault after another, so
// that up to so many are there at once.
type plan struct {
	sequences [][]fault.Step
}

// How faults follow each other.
var (
	firstFault = fault.Span{Least: 500 * time.Millisecond, Most: 3 * time.Second}
	pauses     = fault.Span{Least: 500 * time.Millisecond, Most: 8 * time.Second}
)

// honest reports whether no clock of a node is ever wrong.
func (p *plan) honest() bool { return !p.has(fault.ClockJump, fault.ClockDrift, fault.ClockRate) }

// has reports whether some step is of one of the kinds.
func (p *plan) has(kinds ...fault.Kind) bool {
	return slices.ContainsFunc(slices.Concat(p.sequences...), func(s fault.Step) bool { return slices.Contains(kinds, s.Kind) })
}

// calm is the time at the end of a run in which no fault begins.
const calm = 3 * time.Second

// drawPlan draws the plan of a run. Every kind comes before any comes twice, as far
// as there is time, so that short runs have their share of kinds.
func drawPlan(o Options) plan {
	rng := rand.New(rand.NewPCG(o.Seed, 0x7047))
	deck := newDeck(rng, o.Faults)
	var p plan
	if len(o.Faults) == 0 {
		return p
	}
	pause := pauses
	if o.Leases {
		pause = leasePauses
	}
	for range o.AtOnce {
		p.sequences = append(p.sequences, fault.Sequence(rng, firstFault, pause, o.Duration-calm, func() fault.Step {
			return drawStep(rng, deck.draw(), o.Nodes)
		}))
	}
	return p
}

// deck deals kinds in random order, all of them before it is shuffled again.
type deck struct {
	rng   *rand.Rand
	kinds []fault.Kind
	left  []fault.Kind
}

func newDeck(rng *rand.Rand, kinds []fault.Kind) *deck { return &deck{rng: rng, kinds: kinds} }

func (d *deck) draw() fault.Kind {
	if len(d.left) == 0 {
		d.left = slices.Clone(d.kinds)
		d.rng.Shuffle(len(d.left), func(i, j int) { d.left[i], d.left[j] = d.left[j], d.left[i] })
	}
	k := d.left[0]
	d.left = d.left[1:]
	return k
}

// drawStep draws the particulars of a fault.
func drawStep(rng *rand.Rand, k fault.Kind, nodes int) fault.Step {
	if slices.Contains(fault.LeaseKinds(), k) {
		return fault.DrawLeaseStep(rng, k, nodes, workload.CacheHolders)
	}
	s := fault.Step{Kind: k, For: fault.Span{Least: 500 * time.Millisecond, Most: 5 * time.Second}.Draw(rng), Nodes: rng.Perm(nodes)[:1]}
	switch k {
	case fault.Kill:
		s.For = fault.Span{Least: 10 * time.Millisecond, Most: 3 * time.Second}.Draw(rng)
	case fault.KillMajority:
		s.Nodes = rng.Perm(nodes)[:nodes/2+1]
		s.For = fault.Span{Least: 10 * time.Millisecond, Most: 2 * time.Second}.Draw(rng)
	case fault.KillAll:
		s.Nodes = rng.Perm(nodes)
		s.For = fault.Span{Least: 10 * time.Millisecond, Most: time.Second}.Draw(rng)
	case fault.Pause:
		s.For = fault.Span{Least: 200 * time.Millisecond, Most: 10 * time.Second}.Draw(rng)
		if rng.IntN(12) == 0 {
			s.For = 30 * time.Second
		}
	case fault.SlowNode: // often long enough for the cluster to react
		s.For = fault.Span{Least: 5 * time.Second, Most: 40 * time.Second}.Draw(rng)
	case fault.Stop, fault.Readdress:
		s.For = fault.Span{Least: 10 * time.Millisecond, Most: 2 * time.Second}.Draw(rng)
	case fault.Failpoint:
		s.Amount = rng.IntN(1 << 16) // which one
	case fault.Rolling:
		s.Nodes, s.For = rng.Perm(nodes), 0
	case fault.Halves, fault.Ring, fault.Bridge:
		s.Nodes = rng.Perm(nodes)
	case fault.OneWay:
		s.Nodes = rng.Perm(nodes)[:2]
	case fault.Messages:
		s.Nodes = rng.Perm(nodes)
		s.Amount = 5 + rng.IntN(30)
	case fault.SlowLink:
		s.Amount = 5 + rng.IntN(60)
	case fault.Reset, fault.Transfer, fault.Move, fault.Split, fault.Merge:
		s.For = 0
	case fault.DiskFails:
		s.Amount = rng.IntN(4)
	case fault.DiskHangs:
		s.For = fault.Span{Least: 500 * time.Millisecond, Most: 20 * time.Second}.Draw(rng)
	case fault.DiskSlow:
		s.Amount = 10 + rng.IntN(150)
	case fault.DiskFull:
		if rng.IntN(4) == 0 {
			s.Nodes = rng.Perm(nodes)
		}
	case fault.ClockJump:
		s.Amount = []int{-3600, -60, -5, 5, 60, 3600}[rng.IntN(6)]
	case fault.ClockDrift:
		s.Amount = []int{-100_000, -10_000, 10_000, 100_000}[rng.IntN(4)] // parts of a million
	case fault.Lag:
		s.Amount = 20 + rng.IntN(300)
	}
	return s
}
