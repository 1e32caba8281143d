package output

import (
	"sync/atomic"
	"time"

	"github.com/schollz/progressbar/v3"
)

// Bar is the progress bar, which exists only on a terminal.
type Bar struct {
	shown *progressbar.ProgressBar
	done  atomic.Bool
}

// NewBar shows what is done of a size, which is -1 if nobody knows it.
func (p *Printer) NewBar(what string, size int64, inBytes bool) *Bar {
	if !p.Progress {
		return &Bar{}
	}
	return &Bar{shown: progressbar.NewOptions64(size,
		progressbar.OptionSetWriter(Direct(p.Stderr)),
		progressbar.OptionSetDescription(Escape(what)),
		progressbar.OptionShowBytes(inBytes),
		progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionClearOnFinish(),
		// The spinner has a goroutine that nobody could wait for.
		progressbar.OptionSetSpinnerChangeInterval(0),
	)}
}

// Add advances the bar.
func (b *Bar) Add(n int) {
	if b.shown != nil && !b.done.Load() {
		_ = b.shown.Add(n) // a bar that cannot be drawn is no trouble
	}
}

// Finish removes the bar from the terminal.
func (b *Bar) Finish() {
	if b.shown != nil {
		b.done.Store(true)
		_ = b.shown.Clear()
	}
}

// Describe replaces the text beside the bar.
func (b *Bar) Describe(text string) {
	if b.shown != nil && !b.done.Load() {
		b.shown.Describe(Escape(text))
	}
}
