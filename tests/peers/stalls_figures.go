package main

import (
	"slices"
	"time"
)

const (
	percentileWindow = 5 * time.Second
	healthyWindows   = 3
)

// stall is the longest time between two acknowledgments, the second of which follows the fault.
func (t trace) stall(fault time.Time) (longest time.Duration) {
	for i := 1; i < len(t); i++ {
		if t[i].ended.After(fault) {
			longest = max(longest, t[i].ended.Sub(t[i-1].ended))
		}
	}
	return longest
}

// outcome is what the writers of one port saw around one fault.
type outcome struct {
	fault  time.Time
	traces []trace
}

// stall is that of the worst key.
func (o outcome) stall() (longest time.Duration) {
	for _, t := range o.traces {
		longest = max(longest, t.stall(o.fault))
	}
	return longest
}

func (o outcome) failedAttempts() (n int) {
	for _, put := range slices.Concat(o.traces...) {
		if put.ended.After(o.fault) {
			n += put.failures
		}
	}
	return n
}

// p99 is the 99th percentile in the window that begins so long after the fault. A long put also
// counts for those that were due meanwhile, or a stalled writer would hardly count at all.
func (o outcome) p99(after time.Duration) time.Duration {
	var took []time.Duration
	for _, put := range slices.Concat(o.traces...) {
		if after < 0 && put.ended.After(o.fault) {
			continue // The fault may have delayed it.
		}
		for due := put.began; due.Before(put.ended); due = due.Add(putInterval) {
			if at := due.Sub(o.fault); at >= after && at < after+percentileWindow {
				took = append(took, put.ended.Sub(due))
			}
		}
	}
	if len(took) == 0 {
		return 0
	}
	slices.Sort(took)
	return took[len(took)*99/100]
}

// healthyP99 is the median of several windows, because one hiccup before the fault would otherwise
// make any latency pass for a recovery.
func (o outcome) healthyP99() time.Duration {
	var percentiles []float64
	for after := -healthyWindows * percentileWindow; after < 0; after += percentileWindow {
		percentiles = append(percentiles, float64(o.p99(after)))
	}
	return time.Duration(median(percentiles))
}

// recovery is the start of the first window whose percentile is within twice the healthy one.
func (o outcome) recovery(limit time.Duration) (after time.Duration, ok bool) {
	for bound := 2 * o.healthyP99(); after <= limit; after += time.Second {
		if o.p99(after) <= bound {
			return after, true
		}
	}
	return 0, false
}
