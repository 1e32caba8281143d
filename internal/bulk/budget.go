package bulk

import (
	"sync"
	"time"
)

// Work is a kind of background work.
type Work int

// The kinds that share a Budget.
const (
	Restore Work = iota // or an import; kvctl paces these
	Delete
	Verify
	Backup
	kinds
)

const (
	// The load rises from 0 to 1 between these results of Activity.Busy. The first allows for a few requests.
	idleBelow, busyAbove = 0.2, 0.7
	// restoreShare is small because followers and compactions go on working in the pauses.
	restoreShare = 0.15
	// remembered is how long work counts as running, and a reported load as current.
	remembered = 2 * time.Second
)

func loadOf(busy float64) float64 { return min(max(0, busy-idleBelow)/(busyAbove-idleBelow), 1) }

// shareAt falls from all the time to the least share, in proportion to the load.
func shareAt(load, least float64) float64 { return 1 - (1-least)*load }

// Share returns the fraction of the time for a restore into a node of release 0.6.0, which reports only
// the result of [Activity.Busy].
func Share(busy float64) float64 { return shareAt(loadOf(busy), restoreShare) }

// Budget is the time that one node has for background work. The kinds that are running divide it equally.
// It is safe for concurrent use.
type Budget struct {
	clients *Activity
	whole   [kinds]float64 // the share of the time in which each kind uses up the budget at full load

	mu       sync.Mutex
	asked    [kinds]time.Time
	reported [kinds]report
}

type report struct {
	load float64
	at   time.Time
}

// NewBudget returns the budget of a node with so many processors.
func NewBudget(clients *Activity, processors int) *Budget {
	return &Budget{clients: clients, whole: [kinds]float64{
		Restore: restoreShare,
		Delete:  min(0.05*float64(processors), 0.3), // the node also follows the deletes of others
		Verify:  min(float64(processors)/8, 1),      // it occupies one processor
		Backup:  min(float64(processors)/8, 0.8),    // its ranges share that time, and would not pause at 1
	}}
}

// Load returns how much the node's own clients need it, from 0 to 1.
func (b *Budget) Load() float64 { return loadOf(b.clients.Busy(time.Now())) }

// Report makes some work yield to the clients of other nodes, whose followers are here.
func (b *Budget) Report(w Work, load float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reported[w] = report{min(load, 1), time.Now()}
}

// Share returns the fraction of the time that some work may take, and notes that it is running.
func (b *Budget) Share(w Work) float64 {
	load, now, running := b.Load(), time.Now(), 0
	b.mu.Lock()
	defer b.mu.Unlock()
	b.asked[w] = now
	for _, at := range b.asked {
		if now.Sub(at) < remembered {
			running++
		}
	}
	if r := b.reported[w]; now.Sub(r.at) < remembered {
		load = max(load, r.load)
	}
	return shareAt(load, b.whole[w]/float64(running))
}

// NewPacer returns the pacer for all work of one kind on the node.
func (b *Budget) NewPacer(w Work, maxKeys int) *Pacer {
	p := NewPacer(maxKeys, func() float64 { return b.Share(w) })
	if w == Verify { // it never blocks, so requests would wait for its processor during a whole burst
		p.burst = time.Millisecond / 4
	}
	return p
}
