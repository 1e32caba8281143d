package state

import "encoding/binary"

// This file keeps a shard's fence (TX7). An early intent exists before its record, so the absence of a
// record proves nothing unless it can no longer be written. A step that writes such a record therefore
// names the fence that its coordinator knew before it took any lock, and is refused if that has risen.

// A stored fence: format u8 = 1, and a version as a uvarint. A fence of 0 is not stored.
const fenceFormat = 1

func (m *Machine) raiseFence(w Writer) error {
	version, err := m.nextVersion()
	if err != nil {
		return err
	}
	return m.putFence(w, version)
}

func (m *Machine) putFence(w Writer, fence uint64) error {
	m.open.fence = fence
	return w.Set(ownKey(m.record.Arc.From, ownFence), binary.AppendUvarint([]byte{fenceFormat}, fence))
}

// handOverFence keeps the fence of a slot from falling in a split or merge. merged says that m ends.
func (m *Machine) handOverFence(w Writer, to *Machine, merged bool) error {
	if m.open.fence == 0 {
		return nil
	}
	if err := to.putFence(w, max(m.open.fence, to.open.fence)); err != nil || !merged {
		return err
	}
	return w.Delete(ownKey(m.record.Arc.From, ownFence))
}

func (o *openTxns) loadFence(_, value []byte) error {
	c, err := open("stored fence", value, fenceFormat)
	if err != nil {
		return err
	}
	o.fence = c.limited(MaxVersion)
	return c.finish("stored fence")
}
