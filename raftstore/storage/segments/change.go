package segments

import (
	"encoding/binary"
	"hash/crc32"

	"google.golang.org/protobuf/encoding/protowire"
)

// Kind says what a Change does. Its values are stored.
type Kind uint8

// The kinds that callers write.
const (
	PutEntry      Kind = 1 // stores Head and Body, not both empty, as the entry of Group at Index, replacing any other
	DeleteEntries Kind = 2 // deletes the entries of Group from Index up to, but not including, End
	SetRecord     Kind = 3 // stores Body under the key Head
	DeleteRecord  Kind = 4 // deletes the record with the key Head
)

// The kinds that describe the files.
const (
	beginSegment Kind = 5 // begins the checkpoint of the segment with the number Index
	placeExtent  Kind = 6 // says where the entries of Group from Index to End are: see extent.change
	sealSegment  Kind = 7 // ends a segment, and has the slots of its entries as Body
)

// Change is one step of a write. An entry has two parts, so that a caller need not copy its data to
// put a header before it. Each change has a checksum of its own, because entries are read singly.
//
//	kind u8 | group uvarint | index uvarint | end uvarint | len uvarint | head | len uvarint | body | crc32c u32
type Change struct {
	Kind              Kind
	Group, Index, End uint64
	Head, Body        []byte
}

const checksumBytes = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func appendChange(b []byte, c *Change) []byte {
	start := len(b)
	b = append(b, byte(c.Kind))
	b = protowire.AppendVarint(b, c.Group)
	b = protowire.AppendVarint(b, c.Index)
	b = protowire.AppendVarint(b, c.End)
	b = protowire.AppendBytes(b, c.Head)
	b = protowire.AppendBytes(b, c.Body)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

// cutChange decodes the change with which b begins, and returns its size. The change aliases b.
func cutChange(b []byte) (c Change, size int, ok bool) {
	if len(b) == 0 {
		return Change{}, 0, false
	}
	c.Kind = Kind(b[0])
	rest, ok := cutNumbers(b[1:], &c.Group, &c.Index, &c.End)
	if !ok {
		return Change{}, 0, false
	}
	for _, part := range [...]*[]byte{&c.Head, &c.Body} {
		bytes, n := protowire.ConsumeBytes(rest)
		if n < 0 {
			return Change{}, 0, false
		}
		*part = bytes[:len(bytes):len(bytes)]
		rest = rest[n:]
	}
	size = len(b) - len(rest)
	if len(rest) < checksumBytes || binary.BigEndian.Uint32(rest) != crc32.Checksum(b[:size], castagnoli) {
		return Change{}, 0, false
	}
	return c, size + checksumBytes, true
}

func cutNumbers(b []byte, numbers ...*uint64) (rest []byte, ok bool) {
	for _, number := range numbers {
		value, n := protowire.ConsumeVarint(b)
		if n < 0 {
			return nil, false
		}
		*number = value
		b = b[n:]
	}
	return b, true
}
