package state

import (
	"encoding/binary"

	"github.com/ringfort/ringfort/shardmap"
)

// LeaseSwitch is a log entry of its own that tells later leaders whether a predecessor may hold a
// leader lease (docs/design/reads.md).
type LeaseSwitch struct {
	Term uint64 // in which the proposer led; the entry has no effect in another
	ID   uint64 // lets the proposer recognize the entry
	On   bool
}

const (
	// An encoded switch is the format, u8 = 67, followed by the term, the ID and 0 or 1 as uvarints.
	leaseSwitchFormat = discardFormat + 1
	// A stored switch is only its format. The key is absent while the switch is off.
	storedSwitchFormat = 1
)

// AppendTo appends the encoded entry to dst.
func (s LeaseSwitch) AppendTo(dst []byte) []byte {
	var on byte
	setFlag(&on, 1, s.On)
	dst = binary.AppendUvarint(append(dst, leaseSwitchFormat), s.Term)
	return append(binary.AppendUvarint(dst, s.ID), on)
}

// IsLeaseSwitch reports whether the data of a log entry is a LeaseSwitch.
func IsLeaseSwitch(data []byte) bool { return len(data) > 0 && data[0] == leaseSwitchFormat }

func decodeLeaseSwitch(b []byte) (LeaseSwitch, error) {
	c, err := open("lease switch", b, leaseSwitchFormat)
	if err != nil {
		return LeaseSwitch{}, err
	}
	s := LeaseSwitch{Term: c.uvarint(), ID: c.uvarint(), On: c.limited(1) == 1}
	return s, c.finish("lease switch")
}

// ApplyLeaseSwitch applies a LeaseSwitch and returns it, or the zero value if it had no effect.
func (m *Machine) ApplyLeaseSwitch(w Writer, index, term uint64, data []byte) (LeaseSwitch, error) {
	m.marks, m.changes = m.marks[:0], m.changes[:0]
	if err := m.advance(index, term); err != nil {
		return LeaseSwitch{}, err
	}
	s, err := decodeLeaseSwitch(data)
	if err != nil || s.Term != term || m.lineage.Frozen() {
		return LeaseSwitch{}, m.fail(err)
	}
	return s, m.fail(m.setLeaseSwitch(w, s.On))
}

// LeaderLeases reports whether the switch is on. It is off in a new shard and in a frozen one.
func (m *Machine) LeaderLeases() bool { return m.leased }

func (m *Machine) setLeaseSwitch(w Writer, on bool) error {
	if on == m.leased {
		return nil
	}
	key := ownKey(m.record.Arc.From, ownLeaseSwitch)
	if m.leased = on; !on {
		return w.Delete(key)
	}
	return w.Set(key, []byte{storedSwitchFormat})
}

func loadLeaseSwitch(r Reader, from shardmap.Slot) (on bool, err error) {
	b, found, err := r.Get(ownKey(from, ownLeaseSwitch))
	if err != nil || !found {
		return false, err
	}
	c, err := open("stored lease switch", b, storedSwitchFormat)
	if err != nil {
		return false, err
	}
	return true, c.finish("stored lease switch")
}
