package state

import (
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// RestoreSwitch is a log entry of its own that closes slots for a restore, changes who may write them, or
// opens them again (BK9).
type RestoreSwitch struct {
	// Epoch is a version of the system shard. It must exceed that of the last switch, so that a delayed one
	// has no effect.
	Epoch uint64
	// Closed is in slot order. All other slots are open.
	Closed []ClosedSlots
}

// ClosedSlots serve no clients. They apply only the writes whose RestoreFence is Fence, and none if that is 0.
type ClosedSlots struct {
	Slots shardmap.Arc
	Fence uint64
}

// An encoded switch is the format, u8 = 70, the epoch and the number of closed ranges, followed by the bounds
// and the fence of each. All but the format are uvarints.
const restoreSwitchFormat = 70

// AppendTo appends the encoded entry to dst.
func (s RestoreSwitch) AppendTo(dst []byte) []byte {
	dst = appendUvarints(append(dst, restoreSwitchFormat), s.Epoch, uint64(len(s.Closed)))
	for _, c := range s.Closed {
		dst = appendUvarints(dst, uint64(c.Slots.From), uint64(c.Slots.To), c.Fence)
	}
	return dst
}

// IsRestoreSwitch reports whether the data of a log entry is a RestoreSwitch.
func IsRestoreSwitch(data []byte) bool { return len(data) > 0 && data[0] == restoreSwitchFormat }

// DecodeRestoreSwitch is the inverse of AppendTo.
func DecodeRestoreSwitch(b []byte) (RestoreSwitch, error) {
	c, err := open("restore switch", b, restoreSwitchFormat)
	if err != nil {
		return RestoreSwitch{}, err
	}
	s := RestoreSwitch{Epoch: c.uvarint()}
	for range c.count(shardmap.Slots, 3) {
		slots := shardmap.Arc{From: shardmap.Slot(c.limited(shardmap.Slots)), To: shardmap.Slot(c.limited(shardmap.Slots))}
		s.Closed = append(s.Closed, ClosedSlots{Slots: slots, Fence: c.uvarint()})
	}
	return s, c.finish("restore switch")
}

// ApplyRestoreSwitch applies a RestoreSwitch.
func (m *Machine) ApplyRestoreSwitch(w Writer, index, term uint64, data []byte) error {
	m.marks, m.changes = m.marks[:0], m.changes[:0]
	if err := m.advance(index, term); err != nil {
		return err
	}
	s, err := DecodeRestoreSwitch(data)
	if err != nil || m.lineage.Frozen() {
		return m.fail(err)
	}
	m.restore = m.restore.after(s, m.record.Arc)
	return m.fail(m.restore.write(w, m.record.Arc.From))
}

// Restore reports whether any of the shard's slots are closed. It returns the epochs of the oldest and the
// newest switch by which its slots act, which differ only after a merge.
func (m *Machine) Restore() (closed bool, oldest, newest uint64) {
	oldest, newest = m.restore.epochs()
	return m.restore.closes(), oldest, newest
}

func (s *RestoreSwitch) closes() bool { return len(s.Closed) > 0 }

// refusal returns the verdict on an operation that the switch rules out, or 0.
func (s *RestoreSwitch) refusal(slot shardmap.Slot, op *Op) Verdict {
	i := slices.IndexFunc(s.Closed, func(c ClosedSlots) bool { return c.Slots.Contains(slot) })
	switch {
	case op.RestoreFence != 0 && (i < 0 || s.Closed[i].Fence != op.RestoreFence):
		return Fenced
	case op.RestoreFence == 0 && i >= 0 && !op.Kind.isUpkeep() && op.Kind != OpSweep:
		return Restoring
	}
	return 0
}

// within returns the part of a switch that concerns some slots.
func (s RestoreSwitch) within(slots shardmap.Arc) RestoreSwitch {
	part := RestoreSwitch{Epoch: s.Epoch}
	for _, c := range s.Closed {
		if c.Slots.Overlaps(slots) {
			c.Slots = shardmap.Arc{From: max(c.Slots.From, slots.From), To: min(c.Slots.To, slots.To)}
			part.Closed = append(part.Closed, c)
		}
	}
	return part
}
