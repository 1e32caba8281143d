package leaderlease

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
)

// Duration and Hold are constants of the cluster version, because all nodes must agree on them.
const (
	// Duration is how long a round permits reads, counted from its beginning.
	Duration = 250 * time.Millisecond
	// Hold is how long a new leader waits. It allows for the same clock drift as cache leases do.
	Hold = Duration * 6 / 5

	// renewAfter is the age from which a read renews the lease in the background.
	renewAfter = Duration / 4
	// requestEvery is how often reads ask for the switch to be turned on. Raft may drop a proposal.
	requestEvery = time.Second
)

// Lease is the lease of one leadership. It is safe for concurrent use, and reads take no lock.
type Lease struct {
	Writes Writes

	enabled     atomic.Bool // changes under mu
	expires     instant
	nextRenewal instant
	nextRequest instant
	renewal     atomic.Bool // a read wants a round
	requested   atomic.Bool // a read wants the switch on
	due         chan struct{}

	mu        sync.Mutex
	suspended int
	pending   uint64 // the ID of the latest switch until it is applied, otherwise 0
	enables   bool   // that switch turns leases on, and the lease was not given up since
}

// New returns a lease that permits no reads yet.
func New() *Lease { return &Lease{due: make(chan struct{}, 1)} }

// Check reports whether the lease covers a read that arrived before now. If renew is true, the caller
// asks for a round and does not wait for it.
func (l *Lease) Check(now time.Duration) (valid, renew bool) {
	if !l.enabled.Load() {
		if l.nextRequest.claim(now, requestEvery) {
			l.requested.Store(true)
			l.Review()
		}
		return false, false
	}
	if now >= l.expires.load() {
		return false, false // the read's own round renews it
	}
	if renew = l.nextRenewal.claim(now, renewAfter); renew {
		l.renewal.Store(true)
	}
	return true, renew
}

// TakeRenewal reports whether Check has asked for a round since the last call.
func (l *Lease) TakeRenewal() bool { return l.renewal.Swap(false) }

// Extend records that a majority has confirmed a round which began at the given time (LL1).
func (l *Lease) Extend(began time.Duration) {
	l.expires.raise(began + Duration)
	l.nextRenewal.raise(began + renewAfter)
}

// Review makes Due ready.
func (l *Lease) Review() { wake.Up(l.due) }

// Due tells the proposer when to call NextSwitch.
func (l *Lease) Due() <-chan struct{} { return l.due }

// NextSwitch decides whether to propose a switch, under a new ID that is not 0. Allowed is the node's
// setting, and recorded returns the switch as applied. Only the proposer calls it, so that switches
// reach the log in the order of these decisions.
func (l *Lease) NextSwitch(id uint64, allowed bool, recorded func() bool) (on, propose bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if on = allowed && l.suspended == 0; on {
		propose = l.requested.Swap(false) && !l.enabled.Load()
	} else {
		l.giveUp() // LL4: before a successor can find the switch off
		propose = l.pending != 0 || recorded()
	}
	if propose {
		l.pending, l.enables = id, on
		l.Writes.trackKeys(on)
	}
	return on, propose
}

// SwitchApplied records that a switch of this leadership's term has taken effect (LL2).
func (l *Lease) SwitchApplied(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if id == l.pending {
		l.pending = 0
		l.enabled.Store(l.enables)
	}
}

// Settled reports whether the latest switch has been applied.
func (l *Lease) Settled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pending == 0
}

// Suspend gives the lease up. Only a switch that is proposed after resume enables it again, so the
// leader has by then applied whatever it proposed in between (LL4). Resume must be called once.
func (l *Lease) Suspend() (resume func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspended++
	l.giveUp()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.suspended--
		l.nextRequest.nanos.Store(0)
	}
}

func (l *Lease) giveUp() {
	l.enabled.Store(false)
	l.enables = false
}

// instant is a clock reading that goroutines share.
type instant struct{ nanos atomic.Int64 }

func (i *instant) load() time.Duration { return time.Duration(i.nanos.Load()) }

func (i *instant) raise(to time.Duration) {
	for old := i.load(); old < to && !i.nanos.CompareAndSwap(int64(old), int64(to)); {
		old = i.load()
	}
}

// claim returns true to one caller once the instant has come, and moves it to a period from now.
func (i *instant) claim(now, period time.Duration) bool {
	old := i.load()
	return now >= old && i.nanos.CompareAndSwap(int64(old), int64(now+period))
}
