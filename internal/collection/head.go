package collection

import (
	"encoding/binary"
	"math"
)

// Type is the type of a collection. The numbers are on disk, and are those of kv.v1.CollectionType.
type Type uint8

// The types. None is that of an absent key.
const (
	None Type = iota
	Hash
	List
	Set
	SortedSet
	Stream
	Namespace // of etcd's protocol; see namespace.go
)

// lastType is the highest type.
const lastType = Namespace

// String returns the name that the TYPE command uses.
func (t Type) String() string {
	if t > lastType {
		return "unknown"
	}
	return [...]string{"none", "hash", "list", "set", "zset", "stream", "namespace"}[t]
}

// ordered reports whether the elements of the type have an order.
func (t Type) ordered() bool { return t == List || t == SortedSet || t == Stream }

// named reports whether users choose the names of the elements, which can then have any length.
func (t Type) named() bool { return t == Hash || t == Set || t == SortedSet }

// ID tells the records of a collection from all others in its slot, including those of earlier collections
// under the same key.
type ID [10]byte

// NewID returns the ID of a collection that a write with this version creates as its nth key.
func NewID(version uint64, n uint16) (id ID) {
	binary.BigEndian.PutUint64(id[:], version)
	binary.BigEndian.PutUint16(id[8:], n)
	return id
}

// Head describes a collection. The zero value stands for an absent key.
type Head struct {
	Type  Type
	ID    ID // zero until the collection is stored with records
	Count int64
	// Incomplete is set until a restore or an import has written the last page. Meanwhile, the collection
	// may be empty, and has the wrong type for every Redis command (BK3).
	Incomplete bool
	// Every order key, cut to maxBoundBytes, is between low and high. Both are exact for a list. For a
	// stream, high is the highest ID that it has ever had.
	low, high string
	sections  sections
}

// maxBoundBytes keeps a head small, since every change rewrites it.
const maxBoundBytes = 32

// Encode returns the stored form: type u8, ID, count as a uvarint, both bounds with their lengths, and the
// sections.
func (h Head) Encode() []byte {
	b := make([]byte, 0, 3+len(h.ID)+binary.MaxVarintLen64+len(h.low)+len(h.high))
	b = binary.AppendUvarint(append(append(b, byte(h.Type)), h.ID[:]...), uint64(h.Count))
	if h.Incomplete {
		b[0] |= flagIncomplete
	}
	return h.sections.appendTo(appendField(appendField(b, h.low), h.high))
}

// DecodeHead is the inverse of Encode.
func DecodeHead(b []byte) (Head, error) {
	d := decoder{rest: b}
	first := d.byte()
	h := Head{Type: Type(first &^ flagIncomplete), Incomplete: first&flagIncomplete != 0}
	copy(h.ID[:], d.take(len(h.ID)))
	h.Count, h.low, h.high = int64(d.uvarint(math.MaxInt64)), string(d.field()), string(d.field())
	h.sections = d.sections()
	if !d.done() || h.Type == None || h.Type > lastType || !h.Type.validName(len(h.low)) || !h.Type.validName(len(h.high)) {
		return Head{}, ErrMalformed
	}
	return h, nil
}

// validName reports whether an element's name may have this length.
func (t Type) validName(length int) bool {
	return t.named() || t == Namespace || t == List && length == positionBytes || t == Stream && length == streamIDBytes
}
