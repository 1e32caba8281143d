package usage

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file follows the change buffers. The samples know only slots, so they outlast a split, a merge or
// a restart of a replica if its new buffer continues where the old one was left.

// abandonAfter is how long a slot without a replica is remembered. During a split, that is for a moment.
const abandonAfter = 30 * time.Second

var allSlots = shardmap.Arc{To: shardmap.Slots}

// feed is a position in the change buffer of a replica.
type feed struct {
	Replica
	reader  *changes.Reader
	release func()
}

func (f *feed) slots() shardmap.Arc { return f.Changes.Slots }

// feeds are the open feeds, whose slots do not overlap, and what is known about each slot.
type feeds struct {
	open   []*feed
	owners owners // the index in open, plus 1
	// known says that the samples have a slot's changes up to its version in left, or more if it has a feed.
	known     [shardmap.Slots]bool
	left      [shardmap.Slots]uint64
	abandonAt time.Time // zero if no feed has been closed since the last time
}

func (fs *feeds) reset() {
	for _, f := range fs.open {
		f.release()
	}
	*fs = feeds{}
}

// of returns the feed of a slot, or nil.
func (fs *feeds) of(slot shardmap.Slot) *feed {
	if owner := fs.owners[slot]; owner != 0 {
		return fs.open[owner-1]
	}
	return nil
}

func (fs *feeds) close(f *feed) {
	f.release()
	for slot := f.slots().From; slot < f.slots().To; slot++ {
		fs.left[slot] = f.reader.UpTo()
	}
	fs.abandonAt = time.Now().Add(abandonAfter)
}

// resume returns a reader of all changes that the samples lack, or nil if the buffer does not have them.
// It may repeat some, which is harmless, since the last change of a key decides.
func (fs *feeds) resume(b *changes.Buffer) (*changes.Reader, error) {
	_, _, last := b.Size()
	after := slices.Min(fs.left[b.Slots.From:b.Slots.To])
	if after > last || slices.Contains(fs.known[b.Slots.From:b.Slots.To], false) {
		return nil, nil
	}
	reader, err := b.Reader(after, false)
	if kverr.KindOf(err) == kverr.Compacted {
		return nil, nil
	}
	return reader, err
}

// follow applies the new changes of all replicas, and reports whether there were any, or the feeds differ.
func (m *Meter) follow() (active bool) {
	replicas := m.opts.Replicas()
	unfollowed := make(map[*changes.Buffer]Replica, len(replicas))
	for _, r := range replicas {
		unfollowed[r.Changes] = r
	}
	before := len(m.feeds.open)
	m.feeds.open = slices.DeleteFunc(m.feeds.open, func(f *feed) bool {
		entries, err := f.reader.Take(math.MaxInt64)
		for _, entry := range entries {
			m.apply(entry)
		}
		active = active || len(entries) > 0
		r, runs := unfollowed[f.Changes]
		if err != nil || !runs {
			m.feeds.close(f)
			return true
		}
		f.Replica = r
		delete(unfollowed, f.Changes)
		return false
	})
	closed := len(m.feeds.open) != before
	opened := m.openFeeds(slices.DeleteFunc(replicas, func(r Replica) bool { return unfollowed[r.Changes].Changes == nil }))
	changed := closed || opened
	if changed {
		m.assignOwners()
	}
	return active || changed
}

// openFeeds follows the replicas whose slots have no feed, and reports whether there were any.
func (m *Meter) openFeeds(replicas []Replica) bool {
	if len(replicas) == 0 {
		return false
	}
	var followed [shardmap.Slots]bool
	for _, f := range m.feeds.open {
		mark(&followed, f.slots())
	}
	// After a merge, the larger replica counts. The other one is about to stop.
	slices.SortFunc(replicas, func(a, b Replica) int { return cmp.Compare(b.Changes.Slots.Len(), a.Changes.Slots.Len()) })
	before := len(m.feeds.open)
	var unknown []shardmap.Arc
	for _, r := range replicas {
		slots := r.Changes.Slots
		if slices.Contains(followed[slots.From:slots.To], true) {
			continue
		}
		opened, missed := m.openFeed(r)
		if opened {
			mark(&followed, slots)
		}
		if missed {
			mark(&m.feeds.known, slots)
			unknown = append(unknown, slots)
		}
	}
	for _, slots := range m.feeds.join(unknown) {
		m.recount(slots) // QU4
	}
	return len(m.feeds.open) > before
}

func mark(set *[shardmap.Slots]bool, slots shardmap.Arc) {
	for slot := slots.From; slot < slots.To; slot++ {
		set[slot] = true
	}
}

// join unites ranges between which the node has no slots, because each count has to pass over all samples.
func (fs *feeds) join(arcs []shardmap.Arc) (joined []shardmap.Arc) {
	slices.SortFunc(arcs, func(a, b shardmap.Arc) int { return cmp.Compare(a.From, b.From) })
	for _, arc := range arcs {
		if last := len(joined) - 1; last >= 0 && !slices.Contains(fs.known[joined[last].To:arc.From], true) {
			joined[last].To = arc.To
		} else {
			joined = append(joined, arc)
		}
	}
	return joined
}

// openFeed opens none for a replica that is stopping. missed says that the feed begins after changes which
// the samples lack.
func (m *Meter) openFeed(r Replica) (opened, missed bool) {
	reader, err := m.feeds.resume(r.Changes)
	missed = reader == nil
	if err == nil && missed {
		reader, err = r.Changes.Reader(0, true)
	}
	if err != nil {
		return false, false
	}
	m.feeds.open = append(m.feeds.open, &feed{Replica: r, reader: reader, release: reader.Retain(m.opts.Reserve)})
	return true, missed
}

// recount starts to count slots again. Until that is done, their old keys remain a part of the estimate.
func (m *Meter) recount(slots shardmap.Arc) {
	for _, s := range m.samples {
		s.doubt(slots)
		if s.queue != nil {
			clear(s.queue.first[slots.From:slots.To])
		}
	}
	m.counts = slices.DeleteFunc(m.counts, func(c *count) bool { return slots.From <= c.slots.From && c.slots.To <= slots.To })
	m.startCount(slots, func(*sample) bool { return true }, false)
}

func (m *Meter) assignOwners() {
	m.feeds.owners = owners{}
	for i, f := range m.feeds.open {
		for slot := f.slots().From; slot < f.slots().To; slot++ {
			m.feeds.owners[slot] = uint16(i + 1)
		}
	}
	for _, s := range m.samples {
		s.addUp(len(m.feeds.open) + 1)
	}
}

// forgetAbandoned removes the keys of slots whose replicas have left the node.
func (m *Meter) forgetAbandoned(now time.Time) {
	fs := &m.feeds
	if fs.abandonAt.IsZero() || now.Before(fs.abandonAt) {
		return
	}
	fs.abandonAt = time.Time{}
	for slot, owner := range &fs.owners {
		fs.known[slot] = owner != 0
	}
	for _, s := range m.samples {
		s.removeIf(func(id keyID, _ entry) bool { return !fs.known[id.slot()] })
	}
}

func (m *Meter) apply(entry []state.Change) {
	flushed := shardmap.Arc{From: shardmap.Slots}
	for i := range entry {
		c := &entry[i]
		if c.Expires != 0 {
			m.noteDeadline(c)
		}
		switch c.Kind {
		case state.ChangePut:
			m.observe(c.Key, sizeOf(c.Key, len(c.Value)))
		case state.ChangeDelete, state.ChangeExpire:
			m.observe(c.Key, 0)
		case state.ChangeCollection:
			m.noteCollection(c)
		case state.ChangeFlush:
			slot := shardmap.SlotOf(c.Key)
			flushed = shardmap.Arc{From: min(flushed.From, slot), To: max(flushed.To, slot+1)}
		}
	}
	if flushed.Valid() { // the samples do not know the databases of their keys
		m.recount(flushed)
	}
}
