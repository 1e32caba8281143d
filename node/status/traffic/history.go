package traffic

import (
	"cmp"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	keptSeconds  = 3600
	pointSeconds = 5
	heatSeconds  = 60
	// heatRanges is the number of equal ranges of slots in a heat column.
	heatRanges = 128
)

// Disk is the space that a node's replicas use.
type Disk struct{ DataBytes, LogBytes uint64 }

// history is the last hour of a node. Times are in Unix seconds.
type history struct {
	started int64
	totals  series[Totals]
	disk    series[Disk]
	heat    series[[heatRanges]float64] // keys
}

// series has values for some intervals, oldest first.
type series[T any] []interval[T]

type interval[T any] struct {
	start int64
	value T
}

// search returns the index of the first interval that does not begin before start.
func (s series[T]) search(start int64) (i int, found bool) {
	return slices.BinarySearchFunc(s, start, func(in interval[T], start int64) int { return cmp.Compare(in.start, start) })
}

// at returns the value of an interval, which it adds if necessary.
func (s *series[T]) at(start int64) *T {
	i, found := s.search(start)
	if !found {
		*s = slices.Insert(*s, i, interval[T]{start: start})
	}
	return &(*s)[i].value
}

// between returns the intervals that begin in [from, to].
func (s series[T]) between(from, to int64) series[T] {
	i, _ := s.search(from)
	j, _ := s.search(to + 1)
	return s[i:j]
}

// latest returns the last interval that does not begin after start, or the zero value.
func (s series[T]) latest(start int64) (in interval[T]) {
	if i, _ := s.search(start + 1); i > 0 {
		return s[i-1]
	}
	return in
}

func floor(second, length int64) int64 { return second - second%length }

func (h *history) add(p period, answered Totals) {
	h.totals.at(floor(p.second, pointSeconds)).add(answered)
	if len(p.sample) == 0 {
		return
	}
	column := h.heat.at(floor(p.second, heatSeconds))
	for _, k := range p.sample {
		column[int(k.slot)*heatRanges/shardmap.Slots] += k.total()
	}
}

func (h *history) setDisk(second int64, disk Disk) { *h.disk.at(floor(second, pointSeconds)) = disk }

// trim drops what is too old, and what lies in the future because the clock was set back.
func (h *history) trim(now int64) {
	oldest := floor(now, pointSeconds) - keptSeconds
	h.started = min(h.started, now)
	h.totals = h.totals.between(oldest, now)
	h.heat = h.heat.between(floor(oldest, heatSeconds), now)
	h.disk = h.disk.between(h.disk.latest(oldest).start, now) // A reading holds until the next one.
}

// keptSpan limits the span of a request to what is kept.
func keptSpan(spanMicros uint64) uint64 {
	return min(cmp.Or(spanMicros, micros(keptSeconds)), micros(keptSeconds))
}

// History reports the completed intervals of this node within a span; 0 means all that are kept.
func (r *Recorder) History(spanMicros uint64) *adminv1.HistoryResponse {
	now := r.advance()
	end := floor(now, pointSeconds)
	r.measureDisk(end - 1) // Replication and compaction also change the disk of a node without requests.

	r.mu.Lock()
	defer r.mu.Unlock()
	h := &r.history
	span := keptSpan(spanMicros)
	from := floor(max(h.started, end-int64((span-1)/micros(1)+1)), pointSeconds)
	resp := &adminv1.HistoryResponse{IntervalUs: micros(pointSeconds), HeatIntervalUs: micros(heatSeconds)}
	for start := from; start < end; start += pointSeconds {
		var t Totals
		if i, found := h.totals.search(start); found {
			t = h.totals[i].value
		}
		disk := h.disk.latest(start).value
		resp.Points = append(resp.Points, &adminv1.HistoryPoint{
			UnixUs: micros(start + pointSeconds),
			Rate:   load{reads: float64(t.reads.count()), writes: float64(t.writes.count())}.per(pointSeconds),
			Errors: float64(t.errors) / pointSeconds, ReadLatency: t.reads.mergeable(), WriteLatency: t.writes.mergeable(),
			DataBytes: disk.DataBytes, LogBytes: disk.LogBytes,
		})
	}
	for _, in := range h.heat.between(floor(from, heatSeconds), now) {
		column := &adminv1.HeatColumn{UnixUs: micros(in.start), Rates: make([]float32, heatRanges)}
		elapsed := min(max(1, now-in.start), heatSeconds)
		for i, keys := range in.value {
			column.Rates[i] = float32(keys / float64(elapsed))
		}
		resp.Heat = append(resp.Heat, column)
	}
	return resp
}
