package usage

import (
	"bytes"
	"context"
	"slices"
	"sort"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// This file reads the keys of some quotas into their samples. Each step opens a new view, which is at
// least as new as the feeds. Whatever changes later arrives through them.

// count is one pass over some slots. It skips those that the node does not have.
type count struct {
	slots     shardmap.Arc
	samples   map[*sample]bool
	ranges    []database.Range // of their stored keys, ascending and without overlaps
	refreshes bool             // the samples are usable meanwhile

	slot shardmap.Slot // where it continues
	key  []byte        // likewise
}

// startCount starts a count for the chosen samples, if there are any.
func (m *Meter) startCount(slots shardmap.Arc, chosen func(*sample) bool, refreshes bool) {
	c := &count{slots: slots, samples: make(map[*sample]bool), refreshes: refreshes, slot: slots.From}
	for _, s := range m.samples {
		if chosen(s) {
			c.samples[s] = true
		}
	}
	if m.narrow(c) {
		m.counts = append(m.counts, c)
	}
}

// narrow limits a count to those of its quotas that exist, and reports whether there are any.
func (m *Meter) narrow(c *count) bool {
	var all []database.Range
	for i, q := range m.table.Quotas() {
		if c.samples[m.samples[i]] {
			all = append(all, q.Ranges()...)
		}
	}
	slices.SortFunc(all, func(a, b database.Range) int { return strings.Compare(a.From, b.From) })
	c.ranges = nil
	for _, r := range all {
		last := len(c.ranges) - 1
		switch {
		case last < 0 || c.ranges[last].To != "" && c.ranges[last].To < r.From:
			c.ranges = append(c.ranges, r)
		case c.ranges[last].To != "" && (r.To == "" || r.To > c.ranges[last].To):
			c.ranges[last].To = r.To
		}
	}
	return len(c.ranges) > 0
}

// counting returns the samples of the chosen counts.
func (m *Meter) counting(chosen func(*count) bool) map[*sample]bool {
	samples := make(map[*sample]bool)
	for _, c := range m.counts {
		if chosen(c) {
			for s := range c.samples {
				samples[s] = true
			}
		}
	}
	return samples
}

// canAdvance is false while a count waits for a slot to get a new replica, or to be forgotten.
func (m *Meter) canAdvance(c *count) bool {
	return c.slot >= c.slots.To || !m.feeds.known[c.slot] || m.feeds.of(c.slot) != nil
}

// advanceCount takes a step of the count whose turn it is.
func (m *Meter) advanceCount(ctx context.Context) error {
	if len(m.counts) == 0 {
		return nil
	}
	c := m.counts[0]
	m.counts = slices.Delete(m.counts, 0, 1)
	for c.slot < c.slots.To && !m.feeds.known[c.slot] {
		c.moveTo(c.slot+1, nil)
	}
	if c.slot >= c.slots.To {
		m.finish(c)
		return nil
	}
	m.counts = append(m.counts, c)
	f := m.feeds.of(c.slot)
	if f == nil {
		return nil
	}
	return f.Read(ctx, func(at scan.Cursor, slots shardmap.Arc) error {
		if !slots.Contains(c.slot) { // it has just been split
			return nil
		}
		r := newRecords(at)
		defer m.charge(r)
		return m.countIn(c, r, min(slots.To, c.slots.To))
	})
}

// finish removes the keys that the count should have found again, and has not.
func (m *Meter) finish(c *count) {
	if c.refreshes {
		return
	}
	for s := range c.samples {
		s.removeIf(func(id keyID, e entry) bool { return e&doubted != 0 && c.slots.Contains(id.slot()) })
	}
}

func (c *count) moveTo(slot shardmap.Slot, key []byte) {
	c.slot = slot
	c.key = append(c.key[:0], key...)
}

// enterRange moves the count to the next position within its ranges, and reports whether it was at one.
func (c *count) enterRange() (inside bool) {
	i := sort.Search(len(c.ranges), func(i int) bool { return c.ranges[i].To == "" || c.ranges[i].To > string(c.key) })
	switch {
	case i == len(c.ranges):
		c.moveTo(c.slot+1, []byte(c.ranges[0].From))
	case c.ranges[i].From > string(c.key):
		c.moveTo(c.slot, []byte(c.ranges[i].From))
	default:
		return true
	}
	return false
}

// countIn continues a count until it reaches the slot end, or the step is over.
func (m *Meter) countIn(c *count, r *records, end shardmap.Slot) error {
	var target []byte
	c.enterRange()
	for positioned := false; c.slot < end && !r.spent(); {
		var found bool
		if positioned {
			found = r.next()
		} else {
			target = state.DataKey(target[:0], c.slot, c.key)
			found = r.seek(target)
		}
		if !found {
			if err := r.at.Error(); err != nil {
				return err
			}
			c.moveTo(end, nil)
			return nil
		}
		slot, err := state.SlotOfKey(r.at.Key())
		if err != nil {
			return err
		}
		positioned = false
		_, key, isData := state.ParseDataKey(r.at.Key())
		switch {
		case slot >= end:
			c.moveTo(end, nil)
		case isData:
			c.moveTo(slot, key)
			if positioned, err = m.countKey(c, r); err != nil {
				return err
			}
		case bytes.Compare(r.at.Key(), state.DataKey(nil, slot, nil)) < 0: // the shard's own keys precede the data
			c.moveTo(slot, []byte(c.ranges[0].From))
		default:
			c.moveTo(slot+1, []byte(c.ranges[0].From))
		}
	}
	return nil
}

// countKey counts the key at the cursor if it is in the ranges, and moves the count beyond it. It reports
// whether the cursor's next key is the one to look at.
func (m *Meter) countKey(c *count, r *records) (positioned bool, err error) {
	if !c.enterRange() {
		return false, nil
	}
	raw, err := r.value()
	if err != nil {
		return false, err
	}
	v, err := state.DecodeValue(raw)
	if err != nil {
		return false, err
	}
	size, err := r.sizeOf(c.key, &v)
	if err != nil {
		return false, err
	}
	m.observe(c.key, size)
	c.key = append(c.key, 0)
	return !v.Collection, nil
}
