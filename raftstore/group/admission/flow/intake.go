package flow

import (
	"cmp"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/tokenbucket"
)

const (
	// A follower that applies entries later than freeLag after their commit lowers its budget. At
	// targetLag that is the rate at which it applies them.
	freeLag, targetLag = time.Second, 2 * time.Second
	// catchUpGain is the part of that rate that is left for new writes while it is far behind.
	catchUpGain = 0.75
	// minCatchUpRate keeps a follower that replays few bytes from limiting a light load.
	minCatchUpRate = 256 << 10
	// maxCommits bounds the commit indexes that are remembered. They cover far more than targetLag.
	maxCommits = 64
	// declineMargin lets a follower take a little more than its share, so that it never declines
	// the entries of a leader that keeps to it.
	declineMargin = 1.125
)

// Progress is a sample of a replica.
type Progress struct {
	At time.Duration
	// Bytes is the total size of the entries that it has applied, and Applied the index of the last.
	Bytes, Applied uint64
	// Committed is the commit index that it last heard from another replica as the leader.
	Committed uint64
	// Deferring says that it stores entries which it cannot apply yet.
	Deferring bool
}

// Intake follows what one replica applies. Takes may be called concurrently, but the other methods
// are for one goroutine. The zero value is ready for use.
type Intake struct {
	last    Progress
	applied meter
	moved   time.Duration // when it last applied an entry or had none to apply
	commits []commit      // that it has not reached, oldest first

	mu      sync.Mutex
	allowed *tokenbucket.Bucket // nil while there is no limit
	at      time.Duration       // the latest time that it was told
}

type commit struct {
	index uint64
	heard time.Duration
}

// Observe takes the next sample and returns the rate at which the replica has recently applied entries.
func (in *Intake) Observe(p Progress) float64 {
	for len(in.commits) > 0 && in.commits[0].index <= p.Applied {
		in.commits = in.commits[1:]
	}
	if p.Bytes > in.last.Bytes || len(in.commits) == 0 {
		if in.standsStill() {
			in.applied = meter{} // the pause says nothing about its speed
		}
		in.moved = p.At
	}
	if p.Committed > max(p.Applied, in.last.Committed) && len(in.commits) < maxCommits {
		in.commits = append(in.commits, commit{p.Committed, p.At})
	}
	if in.last != (Progress{}) {
		in.applied.add(float64(p.Bytes-in.last.Bytes), p.At-in.last.At, recentWindow)
	}
	in.last = p
	return in.applied.rate()
}

func (in *Intake) standsStill() bool { return in.last.At-in.moved >= freeLag && !in.inDebt() }

// Budget returns what the replica asks of its leader, given its share of the node's budget. It may
// exceed the share by burst bytes before it declines entries.
func (in *Intake) Budget(share, burst float64) float64 {
	in.allow(share, burst)
	if len(in.commits) == 0 {
		return share
	}
	if in.standsStill() && in.last.Deferring { // every write adds to its backlog
		return min(share, minCatchUpRate)
	}
	if in.standsStill() { // it hangs or waits for a snapshot, and fewer writes would not help
		return Unlimited
	}
	lag := in.last.At - in.commits[0].heard
	if lag <= freeLag {
		return share
	}
	pressure := float64(lag-freeLag) / float64(targetLag-freeLag)
	return min(share, max(in.applied.rate()*max(gain(pressure), catchUpGain), minCatchUpRate))
}

func (in *Intake) allow(share, burst float64) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if share == Unlimited {
		in.allowed = nil
		return
	}
	in.at = max(in.at, in.last.At)
	in.allowed = in.allowed.WithRate(share*declineMargin, share+burst, in.at)
}

func (in *Intake) allowedRate() float64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	return cmp.Or(in.allowed.Rate(), Unlimited)
}

func (in *Intake) inDebt() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.allowed.Debt(in.at) > 0
}

// Takes reports whether the replica accepts so many bytes of entries now, and charges them if it does.
// This protects a follower that its leader has exempted, or that catches up from the log.
func (in *Intake) Takes(now time.Duration, bytes int) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.at = max(in.at, now)
	if in.allowed.Debt(in.at) > 0 {
		return false
	}
	in.allowed.Take(float64(bytes), in.at, tokenbucket.AnyDebt)
	return true
}
