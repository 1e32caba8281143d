package state

import "encoding/binary"

// Discard is a log entry of its own that ends a competing history of the shard: the writes that a
// quorum recovery gives up, or those of a diverged replica. It takes a version above all that the
// other history can have issued, and changes no key (rule V1, docs/design/repair.md). It only makes the etcd
// namespaces raise their revisions.
type Discard struct {
	// ShardTime is a time in µs by which the other history had ended.
	ShardTime uint64
}

// An encoded discard is the format, u8 = 66, and the shard time as a uvarint.
const discardFormat = mergeFormat + 1

// AppendTo appends the encoded entry to dst.
func (d Discard) AppendTo(dst []byte) []byte {
	return binary.AppendUvarint(append(dst, discardFormat), d.ShardTime)
}

// IsDiscard reports whether the data of a log entry is a Discard.
func IsDiscard(data []byte) bool { return len(data) > 0 && data[0] == discardFormat }

func decodeDiscard(b []byte) (Discard, error) {
	c, err := open("discard", b, discardFormat)
	if err != nil {
		return Discard{}, err
	}
	d := Discard{ShardTime: c.limited(MaxVersion)}
	return d, c.finish("discard")
}

// ApplyDiscard applies a Discard. Unlike other entries it takes effect in any term, because an old
// one is harmless, and also in a frozen shard, which the other history may have thawed. A frozen
// shard writes the new version when it thaws.
func (m *Machine) ApplyDiscard(b Batch, index, term uint64, data []byte) (Discard, error) {
	m.marks, m.changes = m.marks[:0], m.changes[:0]
	if err := m.advance(index, term); err != nil {
		return Discard{}, err
	}
	d, err := decodeDiscard(data)
	if err != nil {
		return Discard{}, m.fail(err)
	}
	// Versions can be ahead of shard time. A shard issues fewer than one per microsecond, so the
	// other history cannot have increased that lead.
	p := &m.position
	lead := p.LastVersion - min(p.LastVersion, p.ShardTime)
	p.ShardTime = max(p.ShardTime, d.ShardTime)
	p.LastVersion = p.ShardTime + lead
	if _, err := m.nextVersion(); err != nil {
		return d, m.fail(err)
	}
	return d, m.fail(m.noteLostWrites(b))
}
