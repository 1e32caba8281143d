package bulk

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/tokenbucket"
)

// Work is a kind of background work.
type Work int

// The kinds of work in a Budget.
const (
	// These get a share of the time, and divide its floor among those of them that are running.
	Restore Work = iota // or an import; kvctl paces these
	Delete
	Verify
	Backup

	// These run as a Job, and have a floor together.
	Compaction
	Snapshot

	// These get a multiple of a rate, which is their floor.
	Repair
	CatchUp // of watches, from the history files

	kinds
)

const (
	// The pressure rises from 0 to 1 between these results of Activity.Busy, which are about 50 and 175
	// short requests per second.
	idleBelow, busyAbove = 0.2, 0.7
	// It also does between these bytes applied per second. The cluster's own traffic stays below the first.
	idleWrites, busyWrites = 16 << 10, 256 << 10
	// restoreShare is small because followers and compactions go on working in the pauses.
	restoreShare = 0.15
	// remembered is how long work counts as running, and a reported pressure as current.
	remembered = 2 * time.Second
)

// maxSpeedup is the multiple of its floor that some work gets on an idle node.
var maxSpeedup = [kinds]float64{
	Repair:  32, // 2 GiB per second, which is more than a node's two transfers can build
	CatchUp: 64, // 32 MiB per second and core, at which one consumer gets 255,000 events per second
}

// Speedup returns the multiple of its floor that a repair or a catch-up may use. It falls geometrically,
// because the capacity of a disk or a link is not known even to an order of magnitude.
func (w Work) Speedup(pressure float64) float64 { return math.Pow(maxSpeedup[w], 1-pressure) }

func ramp(value, from, to float64) float64 { return min(max(0, value-from)/(to-from), 1) }

// shareAt falls from all the time to the floor, in proportion to the pressure.
func shareAt(pressure, floor float64) float64 { return 1 - (1-floor)*pressure }

// Budget decides how much background work one node does. It is safe for concurrent use.
//
// Its signal is the pressure: how much clients need the node, from 0 to 1. That is the larger of the
// time in which the node serves requests, and the rate at which it applies writes, which is all that a
// follower sees of its leaders' clients. It measures whether clients are there, not whether they suffer,
// so it needs no baseline and cannot oscillate around one. It forgets after a second, and has three states:
//
//   - Idle, at 0. All work runs at full speed, except that a Job rests for even a single request.
//   - Between 0 and 1, each kind moves toward its floor. Work that delays a few requests makes them last
//     longer, and so raises the pressure until it has backed off.
//   - Busy, at 1. Each kind keeps its floor, so that all work ends however long the clients stay.
//
// The floors differ, because a second of each kind costs the clients a different amount.
// The rows verify-share, restore-share and delete-share of "make bench-large" measure that.
//
// A shard that lacks a copy is in danger, so a repair must not stay at its floor on a large node merely
// because it has clients. [Budget.RepairPressure] therefore corrects the pressure by what they lose.
type Budget struct {
	clients *Activity
	floor   [kinds]float64 // the share of the time that each kind keeps
	began   time.Time
	turns   *tokenbucket.Bucket // of all jobs, in seconds since began
	hurries atomic.Int32

	mu       sync.Mutex
	storage  Storage
	asked    [Backup + 1]time.Time
	reported [Backup + 1]report
	slowdown slowdown
}

// Storage is a sample of a node's databases.
type Storage struct {
	// Applied is the bytes per second that the node's replicas have written.
	Applied float64
	// Behind says that writes could soon wait for compactions, so no Job may rest.
	Behind bool
}

type report struct {
	pressure float64
	at       time.Time
}

// NewBudget returns the budget of a node with so many processors.
func NewBudget(clients *Activity, processors int) *Budget {
	eighth := min(float64(processors)/8, 1) // of the machine, as a share of one processor's time
	return &Budget{clients: clients, began: time.Now(), turns: tokenbucket.New(1, 0, 0), floor: [kinds]float64{
		Restore:    restoreShare,
		Delete:     min(0.05*float64(processors), 0.3), // the node also follows the deletes of others
		Verify:     eighth,
		Backup:     min(eighth, 0.8), // its ranges share that time, and would not pause at 1
		Compaction: eighth,
		Snapshot:   eighth,
	}}
}

// SetStorage replaces the sample of the databases.
func (b *Budget) SetStorage(s Storage) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.storage = s
}

func (b *Budget) sample() Storage {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.storage
}

// Pressure returns how much clients need the node, from 0 to 1.
func (b *Budget) Pressure() float64 {
	return max(b.RequestPressure(), ramp(b.sample().Applied, idleWrites, busyWrites))
}

// RequestPressure leaves out the applied writes. It is for work that writes, and would yield to itself.
func (b *Budget) RequestPressure() float64 {
	return ramp(b.clients.Busy(time.Now()), idleBelow, busyAbove)
}

// Report makes some work yield to the pressure on other nodes too, whose clients it can delay.
func (b *Budget) Report(w Work, pressure float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reported[w] = report{min(pressure, 1), time.Now()}
}

func (b *Budget) pressureOn(w Work) float64 {
	own := b.Pressure
	if w == Restore || w == Delete {
		own = b.RequestPressure
	}
	b.mu.Lock()
	r := b.reported[w]
	b.mu.Unlock()
	if time.Since(r.at) >= remembered {
		return own()
	}
	return max(own(), r.pressure)
}

// Share returns the fraction of the time that a restore, a delete, a verification or a backup may take, and
// notes that it is running.
func (b *Budget) Share(w Work) float64 {
	pressure, now := b.pressureOn(w), time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.asked[w] = now
	running := 0
	for _, at := range b.asked {
		if now.Sub(at) < remembered {
			running++
		}
	}
	return shareAt(pressure, b.floor[w]/float64(running))
}

// NewPacer returns the pacer for all work of one kind on the node.
func (b *Budget) NewPacer(w Work, maxKeys int) *Pacer {
	p := NewPacer(maxKeys, func() float64 { return b.Share(w) })
	if w == Verify { // it never blocks, so requests would wait for its processor during a whole burst
		p.burst = time.Millisecond / 4
	}
	return p
}
