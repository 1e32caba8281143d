package traffic

import (
	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/histogram"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver"
)

// Totals count the operations that a data server has answered.
type Totals struct {
	reads, writes latencies // of those that succeeded
	errors        uint64    // those that failed because of the cluster's state
}

// TotalsOf condenses the figures of a data server.
func TotalsOf(took kvserver.Latencies, results []kvserver.OpCount) Totals {
	t := Totals{reads: latenciesOf(took.Reads), writes: latenciesOf(took.Writes)}
	for _, r := range results {
		switch r.Result {
		case kverr.Unavailable, kverr.Overloaded, kverr.OutcomeUnknown, kverr.Deadline, kverr.NoSpace, kverr.Internal:
			t.errors += r.Count
		}
	}
	return t
}

func (t Totals) since(before Totals) Totals {
	for i := range t.reads {
		t.reads[i] -= before.reads[i]
		t.writes[i] -= before.writes[i]
	}
	t.errors -= before.errors
	return t
}

func (t *Totals) add(other Totals) {
	for i := range t.reads {
		t.reads[i] += other.reads[i]
		t.writes[i] += other.writes[i]
	}
	t.errors += other.errors
}

// latencies counts operations by the buckets of package histogram. The last bucket has no upper bound.
type latencies [histogram.Buckets + 1]uint64

func latenciesOf(s histogram.Snapshot) (l latencies) {
	var below uint64
	for i, upTo := range s.Cumulative {
		l[i], below = upTo-below, upTo
	}
	l[histogram.Buckets] = s.Count - below
	return l
}

func (l *latencies) count() (n uint64) {
	for _, in := range l {
		n += in
	}
	return n
}

// quantile estimates a quantile in microseconds by interpolating within its bucket, as Prometheus does.
func (l *latencies) quantile(q float64) uint64 {
	rank, lower := q*float64(l.count()), 0.0
	for i, in := range l[:histogram.Buckets] {
		upper := float64(histogram.Bound(i).Microseconds())
		if rank <= float64(in) {
			return uint64(lower + (upper-lower)*rank/float64(in))
		}
		rank, lower = rank-float64(in), upper
	}
	return uint64(lower)
}

// summary has the quantiles. It is nil if there were no operations.
func (l *latencies) summary() *adminv1.Latency {
	if l.count() == 0 {
		return nil
	}
	return &adminv1.Latency{P50Us: l.quantile(0.5), P99Us: l.quantile(0.99)}
}

// mergeable is the summary together with the buckets.
func (l *latencies) mergeable() *adminv1.Latency {
	pb := l.summary()
	if pb == nil {
		return nil
	}
	pb.Buckets = make(map[uint32]uint64)
	for i, in := range l {
		if in > 0 {
			pb.Buckets[uint32(i)] = in
		}
	}
	return pb
}

func (l *latencies) merge(pb *adminv1.Latency) {
	for i, in := range pb.GetBuckets() {
		l[min(i, histogram.Buckets)] += in
	}
}
