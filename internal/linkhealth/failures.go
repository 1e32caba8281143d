package linkhealth

import (
	"cmp"
	"time"
)

const (
	// A link is unstable after unstableFrom failures within unstableWithin, until it has worked for stableAfter.
	unstableFrom   = 3
	unstableWithin = time.Minute
	stableAfter    = 20 * time.Second
	// lostEchoes is how many large messages in a row must be lost. One may have met another outage.
	lostEchoes = 2
)

// failures remembers the recent failures for which the network is to blame (LH1).
type failures struct {
	ended     [unstableFrom]time.Time // the newest first
	lost      int                     // large messages in a row
	firstLoss time.Time               // of those
	since     time.Time               // when the link became unreliable; zero while it is reliable
}

// add notes a failure that has just ended.
func (f *failures) add(began, now time.Time) {
	copy(f.ended[1:], f.ended[:])
	f.ended[0] = now
	if now.Sub(f.ended[unstableFrom-1]) < unstableWithin {
		f.since = cmp.Or(f.since, began)
	}
}

// echoed notes the fate of a large message. A loss counts only on a link that has failed, because a
// congested link may merely be too slow for the test.
func (f *failures) echoed(now time.Time, lost, failing bool) {
	switch {
	case !lost:
		f.lost, f.firstLoss = 0, time.Time{}
	case failing || f.lost > 0 || now.Sub(f.ended[0]) < unstableWithin:
		f.lost++
		f.firstLoss = cmp.Or(f.firstLoss, now)
	}
	if f.lost >= lostEchoes {
		f.since = cmp.Or(f.since, f.firstLoss)
	}
}

// expire is called while the link is responsive.
func (f *failures) expire(now time.Time) {
	if f.lost < lostEchoes && now.Sub(f.ended[0]) >= stableAfter {
		f.since = time.Time{}
	}
}

// verdict returns why the link is unreliable, or nil.
func (f *failures) verdict() error {
	switch {
	case f.since.IsZero():
		return nil
	case f.lost >= lostEchoes:
		return ErrLargePackets
	}
	return ErrUnstable
}
