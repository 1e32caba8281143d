// Package wake tells a goroutine that there is something to do.
package wake

import "time"

// Up wakes whoever waits on a channel of capacity 1, now or later. It never blocks: a notice
// that is still pending covers this one.
func Up(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Every calls do once in each period, until its owner has stopped or failed.
func Every(period time.Duration, stopped, failed <-chan struct{}, do func(now time.Time)) {
	tick := time.NewTicker(period)
	defer tick.Stop()
	for {
		select {
		case <-stopped:
			return
		case <-failed:
			return
		case <-tick.C:
			do(time.Now())
		}
	}
}
