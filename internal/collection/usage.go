package collection

import (
	"errors"
	"math"
	"math/bits"
)

// This file estimates the size of a collection, for MEMORY USAGE and for quotas. The head cannot keep a total,
// because a range is removed without reading it.
const (
	usageSamples   = 1024     // elements that are measured at most
	usageBytes     = 16 << 20 // after which no more are read
	usagePlaceBits = 5
	usagePlaces    = 1 << usagePlaceBits // at which an ordered collection is sampled

	// The two records of a pending entry, and that of a consumer or group with a name of typical length.
	pendingEntryBytes = 100
	consumerBytes     = 80
)

var usageSpec = &Spec{"usage", 2, Since5, None, usage}

// UsageCommand returns the command that estimates the bytes of the head and the records, before compression.
func UsageCommand() *Command { return &Command{Spec: usageSpec} }

func usage(r *run, _ [][]byte) Reply {
	size := int64(len(r.head.Encode()))
	if r.head.Type == Namespace {
		return integer(size + r.head.NamespaceState().Bytes)
	}
	if r.head.Count > 0 && !r.head.Inline() {
		size += int64(r.meanSize(r.head.Type.recordBytes) * float64(r.head.Count))
	}
	if r.head.hasGroupRecords() {
		for _, g := range r.groupsFrom(nil, usageSamples) {
			size += g.pending.count*pendingEntryBytes + (1+g.consumerCount)*consumerBytes
		}
	}
	return integer(size)
}

// ContentBytes returns the bytes of the names and values of the elements. Beyond usageSamples elements or
// usageBytes, it is an estimate. An inconsistent collection counts as far as it can be read.
func (c *Collection) ContentBytes() (int, error) {
	if c.head.Type == Namespace {
		return int(c.head.NamespaceState().Bytes), nil
	}
	content := func(e Element) int { return len(e.Name) + len(e.Value) }
	mean := 0.0
	r := run{Collection: c, rules: Rules5}
	r.confine(func() {
		for _, e := range r.inlined() {
			mean += float64(content(e)) / float64(r.head.Count)
		}
		if r.head.Count > 0 && !r.head.Inline() {
			mean = r.meanSize(content)
		}
	})
	if errors.Is(r.err, ErrOverBudget) || errors.Is(r.err, ErrUnindexed) { // it has no rank index yet
		r = run{Collection: c, rules: Rules5}
		r.confine(func() { mean, _ = r.measure(r.whole(), usageSamples, usageBytes, content) })
	}
	if r.err != nil && !IsFault(r.err) && !errors.Is(r.err, ErrOverBudget) {
		return 0, r.err
	}
	return int(math.Round(mean * float64(r.head.Count))), nil
}

func (r *run) meanSize(sizeOf func(Element) int) float64 {
	if !r.head.Type.ordered() { // the order of digests is random, so any elements are a fair sample
		mean, _ := r.measure(allElements, usageSamples, usageBytes, sizeOf)
		return mean
	}
	if r.head.Count <= usageSamples {
		if mean, measured := r.measure(r.whole(), usageSamples, usageBytes, sizeOf); measured == r.head.Count {
			return mean
		}
	}
	return r.meanSizeByRank(sizeOf)
}

// meanSizeByRank samples evenly spaced ranks, since sizes often change along a queue. Finding a rank among
// large elements is expensive, so it may stop early. The reversed bits keep the places spread even then.
func (r *run) meanSizeByRank(sizeOf func(Element) int) float64 {
	sum, places := 0.0, 0
	for limit := r.cost.Steps + usageBytes/bytesPerStep; places < usagePlaces && r.cost.Steps < limit && r.err == nil; places++ {
		place := int64(bits.Reverse8(uint8(places)) >> (8 - usagePlaceBits))
		from := r.keyAt((2*place + 1) * r.head.Count / (2 * usagePlaces))
		mean, _ := r.measure(span{from, r.whole().to}, usageSamples/usagePlaces, usageBytes/usagePlaces, sizeOf)
		sum += mean
	}
	return sum / float64(max(places, 1))
}

// measure returns the mean size of the first elements of a span, and their number.
func (r *run) measure(s span, maxElements int64, maxBytes int, sizeOf func(Element) int) (mean float64, measured int64) {
	size := 0
	r.walk(s, false, func(e Element) bool {
		size += sizeOf(e)
		measured++
		return measured < min(maxElements, r.head.Count) && size < maxBytes
	})
	return float64(size) / float64(max(measured, 1)), measured
}

// recordBytes returns about the size of the keys and values of an element's records.
func (t Type) recordBytes(e Element) int {
	size := 1 + len(e.Name) + len(e.Value)
	if t == SortedSet {
		size *= 2
	}
	if t.named() {
		size += 1 + digestBytes
	}
	return size
}
