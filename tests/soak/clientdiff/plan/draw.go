package plan

import (
	"math"
	"math/rand/v2"
	"time"
)

const (
	maxKeys  = 40_000
	maxBytes = 14 << 20
	// smallBytes is safely below what every client reads ahead.
	smallBytes = 3 << 20
)

type dice struct{ *rand.Rand }

func (d dice) chance(percent int) bool { return d.IntN(100) < percent }

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

// scale draws each order of magnitude equally often.
func scale[T ~int | ~int64](d dice, least, most T) T {
	return T(float64(least) * math.Pow(float64(most)/float64(least), d.Float64()))
}

// Draw returns the plan of a seed.
func Draw(seed uint64) *Plan {
	d := dice{rand.New(rand.NewPCG(seed, 0))}
	p := &Plan{Seed: seed, Nodes: pick(d, 3, 3, 3, 5), Shards: pick(d, 1, 2, 2, maxShards)}
	p.Call = pick(d, Points, Scan, Scan, Scan, Scan, List, Count, Pages, Pages, Pages, Update, Update, Update, View, View, View)
	p.Fault = pick(d, NoFault, NoFault, NoFault, NoFault, Stall, Stall, Stall, Hang, Kill)
	p.Keys = scale(d, 30, 2000)
	p.ValueBytes = scale(d, 1, 200)
	p.Writes = pick(d, Nowhere, Elsewhere, Ahead, Ahead, Ahead, BothEnds, BothEnds)
	p.WritePeriod = pick(d, 60*time.Millisecond, 100*time.Millisecond)
	switch p.Call {
	case Points:
		p.Operations = scale(d, 20, 200)
		p.FaultAt = d.IntN(p.Operations / 2)
		p.ValueBytes = scale(d, 1, 100_000)
		p.Keys = 30
	case Update, View:
		p.drawTransaction(d)
	default:
		p.drawLoop(d)
	}
	// Delaying and replicating much data takes long to simulate.
	if p.Keys*p.ValueBytes < 1<<20 && p.Keys < 5000 && p.Backlog == 0 {
		p.Latency = pick(d, 0, 500*time.Microsecond, 2*time.Millisecond)
	} else if p.Fault == NoFault && d.chance(80) {
		p.Nodes = 1
	}
	if p.Writes == Hundreds { // the round trips must not carry a run across the limits in drawTransaction
		p.Latency = min(p.Latency, 200*time.Microsecond)
	}
	p.drawTimes(d)
	return p
}

func (p *Plan) drawLoop(d dice) {
	switch d.IntN(4) {
	case 0, 1: // many pages of small items
		p.Keys = scale(d, pick(d, 5000, 20_000, 25_000), maxKeys)
		p.ValueBytes = scale(d, 1, 50)
	case 2: // more bytes than a client reads ahead, or nearly as many
		p.ValueBytes = scale(d, 1000, 500_000)
		p.Keys = max(30, scale(d, 2<<20, maxBytes)/p.ValueBytes)
	}
	if p.Keys*p.ValueBytes > smallBytes && p.Fault != NoFault {
		p.Nodes = 3 // with more, chance decides how much of the range the faulty node serves
	}
	p.Consistent = d.chance(40)
	if p.Call == Count {
		return
	}
	p.Reverse = d.chance(20)
	p.KeysOnly = d.chance(10)
	if p.Call == Pages {
		p.drawPages(d)
	} else {
		p.Report = d.chance(25)
		if d.chance(25) {
			p.Limit = p.Keys/2 + d.IntN(p.Keys/2)
		}
	}
	p.Restarts = pick(d, 0, 0, 0, 0, 2)
	if p.Fault == Hang || p.Fault == Kill {
		p.Restarts = pick(d, 0, 2, 2)
	}
	p.FaultAt = d.IntN(p.Items() * 2 / 3)
	p.drawSpeed(d)
}

func (p *Plan) drawPages(d dice) {
	p.Consistent = true
	p.PageSize = p.Keys/scale(d, 2, 20) + 1
	p.Token = pick(d, ConsistentPage, ConsistentPage, ConsistentPage, ConsistentCount, ConsistentCount, OrdinaryPage)
	p.TokenAsText = d.chance(60)
	// Without kept snapshots, a listing of busy keys finishes only if it happens to fit between two writes.
	switch {
	case p.Token == OrdinaryPage: // for its token, a write behind the loop is a change too
		p.Writes = pick(d, Nowhere, Elsewhere)
	case p.Token == ConsistentCount:
		p.Writes = pick(d, Elsewhere, Behind, Behind)
	case d.chance(15):
		p.Writes = Behind
	}
}

func (p *Plan) drawSpeed(d dice) {
	speed := pick(d, "fast", "brisk", "pause", "pause", "pause", "slow")
	if p.Fault != NoFault { // a slow loop would rarely notice the fault
		speed = pick(d, "fast", "fast", "fast", "fast", "brisk", speed)
	}
	switch speed {
	case "brisk":
		p.PerItem = scale(d, 100*time.Millisecond, 30*time.Second) / time.Duration(p.Items())
	case "slow":
		p.PerItem = scale(d, 90*time.Second, 8*time.Minute) / time.Duration(p.Items())
	case "pause":
		p.Pause = scale(d, 35*time.Second, 2*time.Minute)
		p.PauseAt = d.IntN(p.Items()/8 + 1)
	}
	if p.OwnTime() > 10*time.Second { // frequent writes would take long to simulate
		p.WritePeriod = 2 * time.Second
	}
}

func (p *Plan) drawTransaction(d dice) {
	p.Keys = scale(d, 30, 1200)
	if d.chance(50) {
		p.WorkFirst = scale(d, 100*time.Millisecond, 3*time.Second)
	}
	// A run spans either several writes or hardly any. Writers wait for an Update for about a second, so its
	// work is well below or above that. A fault also stops the writers, which can let a slow Update through.
	short := scale(d, 250*time.Millisecond, 600*time.Millisecond)
	long := scale(d, 2*time.Second, 4*time.Second)
	work := pick(d, 0, short, short, short, long)
	session := work > 0 && (d.chance(15) || p.Call == View && d.chance(40))
	if session { // a new leader's clock may lag
		p.Fault = NoFault
	}
	if p.Call == Update && work+p.WorkFirst > 600*time.Millisecond {
		p.Fault = NoFault
	}
	p.Steps = make([]Step, 1+d.IntN(3))
	for i := range p.Steps {
		p.Steps[i].Read = pick(d, GetBusy, GetManyBusy, GetQuiet, ScanRange, ScanRange)
	}
	working := &p.Steps[d.IntN(len(p.Steps))]
	working.Work = work
	if !session && d.chance(30) {
		working.Read = GetEachBusy
		p.Writes = Hundreds
		p.Busy = scale(d, 100, 400)
		p.Keys += p.Busy
	}
	p.FaultAt = d.IntN(len(p.Steps) + 1) // in the first run, or at the start of the second
	if !session {
		return
	}
	p.Steps = append([]Step{{Read: GetSession}}, p.Steps...)
	p.SessionExpiry = p.RunTime() - scale(d, 15*time.Millisecond, work)
	p.Backlog = scale(d, 5000, maxKeys) * pick(d, 0, 1, 1, 1)
}

// drawTimes leaves room for an election, whose length is random, if there is a fault.
func (p *Plan) drawTimes(d dice) {
	if p.Fault == Stall {
		p.Stall = pick(d, scale(d, 300*time.Millisecond, time.Second), scale(d, 500*time.Millisecond, 4*time.Second),
			scale(d, 500*time.Millisecond, 20*time.Second))
	}
	switch {
	case d.chance(50):
	case p.Fault == NoFault:
		p.Slack = scale(d, 2*time.Second, time.Minute)
	default:
		p.Slack = scale(d, 10*time.Second, time.Minute)
	}
}
