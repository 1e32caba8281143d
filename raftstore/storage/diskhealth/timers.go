package diskhealth

import (
	"sync/atomic"
	"time"
)

const (
	// stallPoll is how often the stall detector looks, and so how exact its times are.
	stallPoll = 100 * time.Millisecond
	// maxStallStep is the most that one look adds to a time: a process that was stopped
	// or got no CPU must not take its disk for stalled.
	maxStallStep = 5 * stallPoll
)

// stallStep is what a look adds to times when so much has passed since the last one.
func stallStep(passed time.Duration) time.Duration { return min(passed, maxStallStep) }

// hangTimer tells for how long something has been under way, pauses of the process left
// out.
type hangTimer struct{ age time.Duration }

// pending takes the age of the oldest thing under way, 0 for none.
func (h *hangTimer) pending(age, step time.Duration) time.Duration {
	h.age = min(h.age+step, age)
	return h.age
}

// still adds a step while the same thing goes on.
func (h *hangTimer) still(same bool, step time.Duration) time.Duration {
	if same {
		h.age += step
	} else {
		h.age = 0
	}
	return h.age
}

// stallState says whether something is stalled: from when it took longer than the limit
// until it has been fast for a while. A disk that hangs again and again must not be
// trusted in between, or followers would never wait long enough to elect another leader.
type stallState struct {
	limit   time.Duration
	stalled bool
	fastFor time.Duration
}

func (l *stallState) update(age, step time.Duration) bool {
	switch {
	case age >= l.limit:
		l.stalled, l.fastFor = true, 0
	case age >= l.limit/2:
		l.fastFor = 0
	default:
		l.fastFor += step
	}
	if l.fastFor >= l.limit/2 {
		l.stalled = false
	}
	return l.stalled
}

// maxCommitSamples bounds the samples of one group: more than are taken within
// the stall timeout. When there are so many, the oldest still tells the age.
const maxCommitSamples = 64

// applyLag tells the stall detector how far a group's state machine is behind.
//
// Raft's own view is not enough: its applied index moves when entries are handed
// over, and no-ops, which begin every term, never reach the state machine, so the
// state's applied index may stay below the commit index for ever. Two things are
// sound. A step of the apply loop that has begun and not ended, or a main loop
// that hands committed entries over no further, is stuck, in any role. And on a
// leader that is ready everything committed after its first entry is a command or
// a configuration, so there the two indexes are comparable; that finds a state
// machine that moves on but ever further behind. What a follower replays after a
// restart is neither.
type applyLag struct {
	steps atomic.Uint64 // odd while the apply loop is inside one

	// The stall detector's alone.
	lastStep   uint64
	inStep     hangTimer
	handedOver uint64
	handing    hangTimer
	samples    []commitSample
}

// commitSample is a commit index, and when it was first seen.
type commitSample struct {
	index uint64
	at    time.Duration
}

// update notes where the group is now, a step after the last time, and returns the age
// of its oldest entry that is committed and not applied, or 0.
func (l *applyLag) update(p Progress, now, step time.Duration) time.Duration {
	steps := l.steps.Load()
	l.inStep.still(steps%2 == 1 && steps == l.lastStep, step)
	l.lastStep = steps

	l.handing.still(p.HandedOver < p.Commit && p.HandedOver == l.handedOver, step)
	l.handedOver = p.HandedOver

	if !p.Ready {
		l.samples = l.samples[:0]
		return l.stuck()
	}
	if n := len(l.samples); n == 0 || n < maxCommitSamples && l.samples[n-1].index < p.Commit {
		l.samples = append(l.samples, commitSample{p.Commit, now})
	}
	reached := 0
	for reached < len(l.samples) && l.samples[reached].index <= p.Applied {
		reached++
	}
	l.samples = append(l.samples[:0], l.samples[reached:]...)
	if len(l.samples) == 0 {
		return l.stuck()
	}
	return max(l.stuck(), now-l.samples[0].at)
}

// stuck is for how long nothing at all has moved.
func (l *applyLag) stuck() time.Duration { return max(l.inStep.age, l.handing.age) }
