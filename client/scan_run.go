package client

import (
	"bytes"
	"cmp"
	"container/heap"
	"context"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// This file runs scans, and merges their sources. scan_shard.go has piecewise scans in slot order.

// scan is one scan that is running. It belongs to the goroutine of the loop.
type scan struct {
	scanConfig
	client       *Client
	verb         verb
	ctx          context.Context
	cancel       context.CancelFunc
	trace        trace
	keys         Keys
	position     Token          // the version at which each slot was first read
	lastProgress *instant       // when any source last got something
	given        uint64         // items given out, counted or deleted
	pending      []*scanSource  // those of a scan by key that have yet to be read
	trial        *scan          // the current try of a consistent scan
	interrupted  map[string]int // how often each collection was left unfinished
	merger                      // of a scan by key
	snapshot                    // of a consistent scan
}

// newScan begins a scan, which its caller ends, even if there is an error.
func (c *Client) newScan(ctx context.Context, v verb, keys Keys, opts []ScanOption) (*scan, error) {
	s := &scan{client: c, verb: v, keys: keys}
	ctx, s.trace = c.trace(ctx, v, 0)
	s.ctx, s.cancel = context.WithCancel(ctx)
	for _, opt := range opts {
		opt.scan(&s.scanConfig)
	}
	problem := s.params.check(v)
	if problem == "" {
		problem = keys.check()
	}
	if problem == "" && v == verbList && s.bySlot {
		problem = "BySlot cannot be used with list"
	}
	if problem == "" && v != verbScan && v != verbList && (s.reverse || s.limit != 0 || s.ordered || s.paged) {
		problem = "order and limit options cannot be used with " + v.String()
	}
	if problem == "" {
		problem = s.checkStart()
	}
	if problem != "" {
		return s, invalid(v.String(), "", "%s", problem)
	}
	if s.clusterBound() {
		if err := c.checkCluster(ctx, &s.params); err != nil {
			err.Op = v.String()
			return s, err
		}
	}
	if err := s.chooseMoment(); err != nil {
		return s, err
	}
	var reported *firstExpirations
	if s.consistent && !s.inTx && (s.report != nil || s.at.expirations != nil) {
		reported = s.at.expirations.forPageOf(keys)
		s.expirations = reported
	}
	if s.report == nil {
		s.report = new(ScanReport)
	} else if s.consistent && s.at.IsZero() && v != verbCount { // later pages need the token
		s.keep = kvv1.Keep_KEEP_RANGE
	}
	*s.report = ScanReport{position: s.at, expirations: reported}
	s.report.position.plain = s.ofSnapshot
	s.count, s.bySlot = v == verbCount, s.bySlot || v == verbCount && (s.consistent || !s.forCheck) || v == verbDeleteRange
	if s.consistent {
		return s, nil // each of its tries has its own sources
	}
	return s, s.start()
}

func (s *scan) end(err *error) {
	s.cancel()
	s.releaseSubstitutes()
	s.trace.endStream(s.given, *err)
}

// extendPosition adds slots that are read for the first time to the token.
func (s *scan) extendPosition(versions []versionRange, time uint64) {
	if s.position.IsZero() {
		s.position = Token{cluster: s.client.topology.cluster(), exact: true, ranges: versions}
	} else {
		all := slices.Concat(s.position.ranges, versions)
		slices.SortFunc(all, func(a, b versionRange) int { return cmp.Compare(a.from, b.from) })
		s.position.ranges = all[:0]
		for _, m := range all {
			s.position.ranges = joined(s.position.ranges, m)
		}
	}
	s.position.expiredBy = max(s.position.expiredBy, time)
	if s.at.IsZero() || !s.consistent {
		s.report.position = s.position
	}
}

// run gives out all items in the order of the scan. The error is errStop if the loop or the limit
// has ended it early.
func (s *scan) run(yield func(Item, error) bool) error {
	if small, err := s.emitSmall(yield); small || err != nil {
		return err
	}
	switch {
	case s.consistent && s.bySlot && s.sums != nil:
		return s.runConsistent((*scan).countConsistent)
	case s.consistent:
		return s.runConsistent(func(trial *scan) error {
			s.trial = trial
			return trial.merge(yield)
		})
	case s.bySlot:
		return s.readShards(yield)
	}
	return s.merge(yield)
}

// countAhead is how many streams count at the same time as the one whose turn it is. Two for each node
// keep all nodes busy, far below their limit of scans.
func (s *scan) countAhead() int { return max(4, 2*len(*s.client.topology.all.Load())) }

// countAll adds up the counts of all sources. The error is errStop if they reach the limit.
func (s *scan) countAll() error {
	return s.eachSource(func(src *scanSource) error {
		if err := src.open(s.addNext); err != nil {
			return err
		}
		if err := s.openPending(1 + s.countAhead()); err != nil {
			return err
		}
		for !src.done {
			n, err := src.receive(s.addNext)
			if err != nil {
				return err
			}
			if len(s.heldSums) > 0 {
				if err := s.confirm(); err != nil {
					return err
				}
			}
			s.given += n
			if s.report.Items = s.given; s.limit != 0 && s.given >= s.limit {
				return errStop
			}
		}
		return nil
	})
}

// openPending starts streams ahead, so that the nodes work at the same time, until so many are open.
func (s *scan) openPending(most int) error {
	for i := 0; i < len(s.pending) && len(s.open) < most; i++ {
		insert := func(rest []*scanSource) { s.pending = slices.Insert(s.pending, i+1, rest...) }
		if err := s.pending[i].open(insert); err != nil {
			return err
		}
	}
	return nil
}

// eachSource calls use for each source in the order of the slots, including those that are split
// off meanwhile.
func (s *scan) eachSource(use func(*scanSource) error) error {
	for len(s.pending) > 0 {
		src := s.pending[0]
		s.pending = s.pending[1:]
		if err := use(src); err != nil {
			return err
		}
	}
	return nil
}

// addNext puts sources that were split off where the scan comes to them next.
func (s *scan) addNext(rest []*scanSource) { s.pending = slices.Insert(s.pending, 0, rest...) }

// emit hands one item to the loop. The error is errStop when the loop wants no more.
func (s *scan) emit(item Item, yield func(Item, error) bool) error {
	if s.ctx.Err() == context.Canceled { // after a deadline, the items that have arrived are still returned
		return &Error{Op: s.verb.String(), Kind: ErrCanceled}
	}
	s.given++
	s.report.Items++
	if !yield(item, nil) || s.given == s.limit {
		return errStop
	}
	return nil
}

// remaining is how many items may still be given out; 0 for any number.
func (s *scan) remaining() uint64 {
	if s.limit == 0 {
		return 0
	}
	return s.limit - s.given
}

const (
	// maxMergeStreams is how many streams a merge has open at a time. A node serves 64
	// scans by default, and all may lead to one node; other clients need some.
	maxMergeStreams = 48
	// mergeMemory bounds what all sources together hold between their streams.
	mergeMemory = 16 << 20
)

// merger is what a scan by key needs beside its sources. Two thirds of its streams stay
// open until their source is read to its end, which is then one snapshot. If there are more
// sources than that, the others take turns, a batch at a time: see docs/design/reads.md.
type merger struct {
	merging     bool
	streams     int           // how many may be open at a time
	budget      int           // bytes that all batches in memory may take
	open        []*scanSource // those with a stream
	placesTaken int           // sources whose stream stays open
	heads       scanHeap
	last        []byte // the last key given out
	size        sizes
}

// sizes are running means of what items and keys take.
type sizes struct{ item, key int }

// itemOverhead is what an item takes beside its bytes.
const itemOverhead = 128

// merge gives out the items of all sources by key.
func (s *scan) merge(yield func(Item, error) bool) (err error) {
	defer func() {
		for _, src := range s.open {
			src.pacer.Leave()
		}
		if s.limit == 0 {
			s.client.firstPage.Note(s.given, err == errStop)
		}
	}()
	if s.streams == 0 {
		s.streams, s.budget = maxMergeStreams, mergeMemory
	}
	s.merging, s.heads.scan = true, s
	h := &s.heads
	for {
		if err := s.fillHeap(); err != nil {
			return err
		}
		if err := s.confirm(); err != nil {
			return err
		}
		if h.Len() == 0 {
			return nil
		}
		src := h.scans[0]
		// Several sources may have keys below the same child of a listing.
		repeated := s.tree.groups() && bytes.Equal(src.items[0].GetKey(), s.last)
		if src.completeItems == 0 && !repeated {
			ok, err := src.readValue(s.addNext)
			if err != nil {
				return err
			}
			s.fixHead(ok)
			continue // another key may be the first now
		}
		if item := src.take(); !repeated {
			s.last = append(s.last[:0], item.Key...)
			if err := s.emit(item, yield); err != nil {
				return err
			}
		}
		ok, err := src.next(s.addNext)
		if err != nil {
			return err
		}
		s.fixHead(ok)
	}
}

// fixHead puts the source on top of the heap where it belongs now, or takes it out.
func (s *scan) fixHead(ok bool) {
	if ok {
		heap.Fix(&s.heads, 0)
	} else {
		heap.Pop(&s.heads)
	}
}

// fillHeap gets the first items of the sources that have none yet: all at the
// beginning, later those that were split off.
func (s *scan) fillHeap() error {
	for len(s.pending) > 0 {
		if err := s.openPending(s.streams); err != nil {
			return err
		}
		src := s.pending[0]
		s.pending = s.pending[1:]
		if ok, err := src.next(s.addNext); err != nil {
			return err
		} else if ok {
			heap.Push(&s.heads, src)
		}
	}
	return nil
}

// closeSome closes streams to a node that has refused one more than once: it might be
// waiting for this scan's streams to end. If the scan has none at that node it closes all
// others: another scan like this one may hold what this one waits for, and wait for what
// this one holds. Each source goes on later behind what it has received.
func (s *scan) closeSome(refusing *conn) {
	if !s.merging {
		return
	}
	var there []*scanSource
	for _, src := range s.open {
		if src.retry.probe.try.conn == refusing {
			there = append(there, src)
		}
	}
	if len(there) == 0 {
		there = slices.Clone(s.open)
	}
	if len(there) == 0 {
		return // other clients fill the node
	}
	rest := len(s.open) - len(there)
	s.streams = min(s.streams, max(1, rest+min(s.streams-rest, len(there)+1)/2))
	for _, src := range there {
		src.close()
	}
}

// isLast reports whether no other source is left that might need a stream.
func (s *scan) isLast(src *scanSource) bool {
	other := func(o *scanSource) bool { return o != src }
	return !slices.ContainsFunc(s.pending, other) && !slices.ContainsFunc(s.heads.scans, other)
}

// streamPlan is how much a source's next stream is to bring.
type streamPlan struct {
	keepsStream   bool   // its stream stays open until the source is read
	oneBatch      bool   // the stream brings one batch for the merge, no more
	oneItem       bool   // … of one item, with its value
	batchItems    uint64 // items of the batch; 0 for any number
	sentLimit     uint64 // limit that the node was given; 0 for none
	withoutValues bool   // it brings keys only, though the scan wants values
}

// limitStream notes and returns how many items the next stream may bring, or 0 for any number.
func (b *streamPlan) limitStream(wanted uint64) uint64 {
	b.sentLimit = wanted
	if b.batchItems > 0 && (wanted == 0 || b.batchItems < wanted) {
		b.sentLimit = b.batchItems
	}
	return b.sentLimit
}

// planStream decides what the next stream is to bring.
func (src *scanSource) planStream() {
	s := src.scan
	src.oneBatch, src.withoutValues, src.batchItems = src.oneItem, false, 0
	if src.oneItem {
		src.batchItems = 1
	}
	if !s.merging || src.oneItem || s.elements && s.bySlot { // a batch could end within a collection
		return
	}
	places := s.streams * 2 / 3
	if places == 0 && s.isLast(src) {
		places = 1
	}
	if s.placesTaken > places {
		src.releasePlace()
	} else if !src.keepsStream && s.placesTaken < places {
		src.keepsStream = true
		s.placesTaken++
	}
	if src.oneBatch = !src.keepsStream; src.keepsStream {
		return
	}
	// Whatever does not fit is sent twice, so ask for what will fit.
	share, size := s.memoryShare(), cmp.Or(s.size.item, 1<<10)
	if src.withoutValues = size > share; src.withoutValues {
		size = cmp.Or(s.size.key, 64)
	}
	src.batchItems = uint64(max(1, share/size))
}

// releasePlace lets another stream stay open instead. A source keeps its place until
// its last page is given out.
func (src *scanSource) releasePlace() {
	if src.keepsStream {
		src.keepsStream = false
		src.scan.placesTaken--
	}
}

// memoryShare is what one source may hold between its streams.
func (s *scan) memoryShare() int { return s.budget / (s.heads.Len() + len(s.pending) + 1) }

// trimBatch keeps as much of a batch as the source may hold, and at least one key. The
// rest is read again when its turn comes.
func (src *scanSource) trimBatch() {
	s, share, held := src.scan, src.scan.memoryShare(), 0
	for i, item := range src.items {
		size := len(item.GetKey()) + len(item.GetValue()) + itemOverhead
		mean(&s.size.key, len(item.GetKey())+itemOverhead)
		if !src.withoutValues {
			mean(&s.size.item, size)
		}
		if held += size; held <= share || src.oneItem {
			continue
		}
		if i == 0 {
			item.Value, src.withoutValues = nil, true
			i = 1
		}
		if i < len(src.items) || src.withoutValues {
			src.done = src.done && i == len(src.items)
			clear(src.items[i:])
			src.items = src.items[:i:i]
			src.lastKey = src.items[i-1].GetKey()
		}
		break
	}
	src.completeItems = len(src.items)
	if src.withoutValues {
		src.completeItems = 0
	}
}

func mean(m *int, size int) {
	if *m == 0 {
		*m = size
	}
	*m += (size - *m) / 8
}

// readValue reads the value of the first key. It is of a newer snapshot than the key, so it
// reads whatever comes first behind the last key given out. It returns false when there is
// nothing more. When the value is larger than one source may hold, and another key may
// come before it, the value is dropped again. REQUIRES: the first item has no value.
func (src *scanSource) readValue(also func([]*scanSource)) (bool, error) {
	s := src.scan
	keys, after, done := src.items, src.lastKey, src.done
	src.items, src.lastKey, src.done, src.oneItem = nil, s.last, false, true
	ok, err := src.next(also)
	src.oneItem = false
	if err != nil || !ok {
		return ok, err
	}
	item := src.items[0]
	for _, k := range keys {
		// Keys before it are gone; keys outside the arc belong to another source now.
		if s.before(item.GetKey(), k.GetKey()) && (k.GetIsPrefix() || src.owns(shardmap.SlotOf(k.GetKey()))) {
			src.items = append(src.items, k)
		}
	}
	if src.done = done; !s.before(after, item.GetKey()) {
		src.lastKey = after
	}
	src.completeItems = 1
	// Sources that were just split off get their first items next, which may come before.
	if (len(s.pending) > 0 || s.heads.anotherFirst()) && len(item.GetValue()) > s.memoryShare() {
		item.Value, src.completeItems = nil, 0
	}
	return true, nil
}

// before reports whether the scan comes to a before it comes to b.
func (s *scan) before(a, b []byte) bool {
	by := bytes.Compare(a, b)
	if s.bySlot {
		by = cmp.Or(cmp.Compare(shardmap.SlotOf(a), shardmap.SlotOf(b)), by)
	}
	if s.reverse {
		by = -by
	}
	return by < 0
}

// scanHeap orders sources by the keys of their next items.
type scanHeap struct {
	scan  *scan
	scans []*scanSource
}

// anotherFirst reports whether the source on top does not belong there any more.
func (h *scanHeap) anotherFirst() bool {
	return h.Len() > 1 && h.Less(1, 0) || h.Len() > 2 && h.Less(2, 0)
}

func (h *scanHeap) Len() int { return len(h.scans) }

func (h *scanHeap) Less(i, j int) bool {
	return h.scan.before(h.scans[i].items[0].GetKey(), h.scans[j].items[0].GetKey())
}

func (h *scanHeap) Swap(i, j int) { h.scans[i], h.scans[j] = h.scans[j], h.scans[i] }

func (h *scanHeap) Push(x any) { h.scans = append(h.scans, x.(*scanSource)) }

func (h *scanHeap) Pop() any {
	last := len(h.scans) - 1
	src := h.scans[last]
	h.scans[last] = nil
	h.scans = h.scans[:last]
	return src
}
