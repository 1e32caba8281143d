package gaps

import "bytes"

const (
	// jumpPoints is about how many steps of an iterator take as long as a seek.
	jumpPoints = 16
	// minPoints is what a span must have cost to become a gap.
	minPoints = 2 * jumpPoints
)

// View has the gaps that hold for one iterator or batch, and collects what that learns.
type View struct {
	cache   *Cache
	gaps    set
	start   *commit // the first that was unfinished when the view began
	unseen  *commit // the first whose keys are not cut out of gaps
	edits   []edit
	paid    int64 // the points that it took to find gaps
	applied int   // of the edits, to gaps
}

// NewView must be called before its iterator or batch is opened.
func (c *Cache) NewView() View {
	now := c.current.Load()
	return View{cache: c, gaps: now.gaps, start: now.unfinished, unseen: now.unfinished}
}

// refresh precedes each use of the gaps.
func (v *View) refresh() {
	v.gaps.apply(v.edits[v.applied:])
	v.applied = len(v.edits)
	v.unseen = v.unseen.cutFrom(&v.gaps, nil)
}

// Absent reports whether a key is known not to exist.
func (v *View) Absent(key []byte) bool {
	v.refresh()
	_, inGap := v.gaps.containing(key)
	return inGap
}

// Set notes that the batch sets a key.
func (v *View) Set(key []byte) { v.edits = append(v.edits, edit{spanOf(key), keySet}) }

// Delete notes that the batch deletes a key. One that comes and goes often becomes a gap, because even a
// lookup passes all versions of a deleted key.
func (v *View) Delete(key []byte) {
	kind := keyDeleted
	if versions := 2 * v.cache.countDeletion(key); versions >= minPoints {
		kind = gapFound
	}
	v.edits = append(v.edits, edit{spanOf(key), kind})
}

// found notes a copy of a span in which an iterator has passed some points, but no live key.
func (v *View) found(gap span, points uint64) {
	if gap.empty() || v.gaps.bytes > maxBytes {
		return
	}
	v.edits = append(v.edits, edit{span{bytes.Clone(gap.from), bytes.Clone(gap.to)}, gapFound})
	v.paid += int64(points)
	v.refresh()
}

// Commit ends the view of a batch, which write commits. The view of a discarded batch needs no end.
func (v *View) Commit(write func() error) error {
	if len(v.edits) == 0 {
		return write()
	}
	own := v.cache.announce(v.edits)
	err := write()
	if err != nil { // its deletions may not have happened
		v.cache.Forget()
	}
	v.cache.publish(v, own)
	return err
}

// Close ends the view of an iterator.
func (v *View) Close() {
	if len(v.edits) > 0 {
		v.cache.publish(v, nil)
	}
}
