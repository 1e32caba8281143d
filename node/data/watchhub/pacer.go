package watchhub

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// wideFanOut is how many streams a change must go to before it is paced.
	wideFanOut = 20
	// pausePerStream is about what it costs to send a frame, so a pause is about as long as it takes
	// to send one change to all of its streams.
	pausePerStream = 50 * time.Microsecond
	maxPause       = 50 * time.Millisecond
)

// pacer lets the changes that go to many streams share frames, and with them the system calls that
// dominate the cost of a delivery. A batch with such a change begins a pause, in which more of them
// collect. Any other event ends the pause, and the first change after it is not delayed.
type pacer struct {
	interrupted chan struct{}
	pause       <-chan time.Time // nil if the last batch began none; belongs to the caller of Next
	fanOut      int              // the widest in the queue; guarded by the stream's lock
}

func newPacer() pacer { return pacer{interrupted: make(chan struct{}, 1)} }

// queuedLocked notes a change that went to fanOut streams.
func (p *pacer) queuedLocked(fanOut int) {
	if p.fanOut = max(p.fanOut, fanOut); fanOut < wideFanOut {
		p.interruptLocked()
	}
}

// interruptLocked notes that the stream has work that must not wait.
func (p *pacer) interruptLocked() { wake.Up(p.interrupted) }

// tookLocked notes that the queue has become a batch. A stream that is behind does not pause.
func (p *pacer) tookLocked(behind bool) {
	select {
	case <-p.interrupted: // the batch has its cause
	default:
	}
	if p.fanOut >= wideFanOut && !behind {
		p.pause = time.After(min(time.Duration(p.fanOut)*pausePerStream, maxPause))
	}
	p.fanOut = 0
}

// wait returns when the pause, if there is one, has ended.
func (p *pacer) wait(ctx context.Context) {
	if p.pause == nil {
		return
	}
	select {
	case <-p.pause:
	case <-p.interrupted:
	case <-ctx.Done():
	}
	p.pause = nil
}
