package gaps

import "sync"

const (
	// jumpPoints is about how many steps of an iterator take as long as a seek.
	jumpPoints = 16
	// minPoints is what a span must have cost to become a gap.
	minPoints = 2 * jumpPoints
	// backgroundPoints replaces minPoints where no client waits for the read, because each gap makes the
	// writes into it dearer.
	backgroundPoints = 32 * minPoints
	// Publishing reads the journal since the view began. That is worthwhile for one chunk, and for
	// bytesPerPoint more for each point that the gaps have cost.
	bytesPerPoint = 512
)

// View has the gaps that hold for one moment of the database or for one batch, and collects what its
// reads learn.
type View struct {
	cache   *Cache
	gaps    set
	start   uint64 // the position of the first commit that was unfinished when the view began
	unseen  uint64 // that of the first whose keys are not cut out of gaps
	edits   *edits // nil if there are none
	applied int    // bytes of the edits, to gaps
	paid    int64  // the points that it took to find gaps
	jumps   uint64
	shared  *Shared

	frozen     bool // its reads see no later commit, so gaps stays as it is
	background bool
}

// NewView must be called before its iterator, snapshot or batch is opened.
func (c *Cache) NewView() View {
	v := View{cache: c, start: c.settled.Load(), unseen: c.journal.end.Load()}
	v.gaps = *c.current.Load() // last, so that the commits before unseen are cut out of it
	return v
}

// NewBackgroundView is NewView for a read that no client waits for. It notes only long gaps.
func (c *Cache) NewBackgroundView() View {
	v := c.NewView()
	v.background = true
	return v
}

// refresh precedes each use of the gaps.
func (v *View) refresh() {
	if v.frozen {
		return
	}
	if v.edits != nil {
		v.gaps.apply((*v.edits)[v.applied:])
		v.applied = len(*v.edits)
	}
	end := v.cache.journal.end.Load()
	if !v.cache.journal.cut(&v.gaps, v.unseen, end) {
		v.gaps = set{}
	}
	v.unseen = end
}

// freeze must follow the opening of the iterator or snapshot.
func (v *View) freeze() {
	v.refresh()
	v.frozen = true
}

// Absent reports whether a key is known not to exist.
func (v *View) Absent(key []byte) bool {
	v.refresh()
	_, inGap := v.gaps.containing(key)
	return inGap
}

// Jumps returns how many gaps the view's reads have skipped.
func (v *View) Jumps() uint64 { return v.jumps }

func (v *View) notes() *edits {
	if v.edits == nil {
		v.edits = spareEdits.Get().(*edits)
	}
	return v.edits
}

func (v *View) dropEdits() {
	v.edits.release()
	v.edits = nil
	v.applied, v.paid = 0, 0
}

// Set notes that the batch sets a key.
func (v *View) Set(key []byte) { v.notes().addKey(keySet, key) }

// Delete notes that the batch deletes a key.
func (v *View) Delete(key []byte) { v.notes().addKey(keyDeleted, key) }

// DeleteCounted is Delete for a key whose lookups use the gaps. One that comes and goes often becomes a
// gap, because even a lookup passes all versions of a deleted key.
func (v *View) DeleteCounted(key []byte) {
	if versions := 2 * v.cache.countDeletion(key); versions >= minPoints {
		v.notes().addGap(spanOf(key))
	} else {
		v.Delete(key)
	}
}

// worthAGap reports whether a span is worth remembering if it costs so many points.
func (v *View) worthAGap(points uint64) bool {
	return points >= minPoints && (!v.background || points >= backgroundPoints)
}

// found notes a span in which an iterator has passed some points, but no live key.
func (v *View) found(gap span, points uint64) {
	if gap.empty() || v.gaps.bytes > maxBytes || len(*v.notes()) > maxBytes {
		return
	}
	v.edits.addGap(gap)
	v.paid += int64(points)
	v.refresh()
}

// Commit ends the view of a batch, which write commits. The view of a discarded batch needs no end.
func (v *View) Commit(write func() error) error {
	if v.edits == nil {
		return write()
	}
	position := v.cache.announce(*v.edits)
	err := write()
	if err != nil { // its deletions may not have happened
		v.cache.Forget()
	}
	v.cache.finish(v, position)
	v.dropEdits()
	v.gaps = set{}
	return err
}

// Publish hands the gaps that the view has found so far to later views. It is not for that of a batch.
func (v *View) Publish() {
	if v.edits == nil {
		return
	}
	defer v.dropEdits()
	var found set
	found.apply(*v.edits)
	if v.shared != nil {
		v.shared.add(&found)
	}
	// Most of the journal is read here, where no commit has to wait for it.
	end := v.cache.journal.end.Load()
	worthwhile := end-v.start <= chunkBytes+uint64(v.paid)*bytesPerPoint
	if worthwhile && v.cache.journal.cut(&found, v.start, end) {
		v.cache.add(&found, end, v.paid)
	}
}

// Shared has the gaps of a snapshot. The cache's later gaps do not hold there, because the snapshot still
// shows the keys that were deleted since. It is safe for concurrent use.
type Shared struct {
	mu   sync.Mutex
	view View
}

// Share turns a view into the source of further ones, once its snapshot is open.
func (v *View) Share() *Shared {
	v.freeze()
	v.gaps.owned = false
	return &Shared{view: *v}
}

// NewView returns a view for an iterator of the snapshot.
func (s *Shared) NewView() View {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.view
	v.shared = s
	return v
}

func (s *Shared) add(found *set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if gaps := &s.view.gaps; gaps.bytes+found.bytes <= maxBytes {
		gaps.addAll(found)
		gaps.owned = false
	}
}
