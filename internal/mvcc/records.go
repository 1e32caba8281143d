package mvcc

import "encoding/binary"

// The records of a namespace begin with their space. A position is two big-endian u64.
//
//	live      key                      the current version of a key
//	deleted   key                      the revision of its last deletion, until that is purged
//	replaced  length, key, position    the version that the event at this position has ended
//	event     position                 a KeyValue: the log of all changes, and the home of values
//	lease     ID                       a Lease
//	attached  ID, key                  nothing
//	deletion                           what is left of a deletion in several steps
//
// Listing and counting the present walks only the live space, whose records are small whatever the values
// and the history are. A watch walks only the events.
//
// The spaces between the first two belong to the owner of the records, which keeps a rank index of the live ones.
const (
	spaceLive    = 0
	spaceDeleted = iota + 2
	spaceReplaced
	spaceEvent
	spaceLease
	spaceAttached
	spaceDeletion
	spaceEnd
)

const (
	// MaxKeyBytes bounds the key of a put. Keys are part of the storage engine's indexes.
	MaxKeyBytes = 32 << 10
	// maxInlineBytes is the size up to which a live record has a copy of the value. That spares a listing
	// one lookup for each key.
	maxInlineBytes = 256
	// recordOverhead is what an event or a lease counts toward State.Bytes beside its record's value.
	recordOverhead = 64
)

// Position is the place of an event in the log of a namespace.
type Position struct {
	Revision int64
	// Index orders the events of one revision. It may have gaps.
	Index int64
}

const positionBytes = 16

func (p *Position) code(c *codec) { c.ints(&p.Revision, &p.Index) }

func (p Position) appendTo(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.Revision))
	return binary.BigEndian.AppendUint64(dst, uint64(p.Index))
}

// version describes a key from one put until its next event.
type version struct {
	Position // of the put
	created  int64
	number   int64
	lease    int64
	inline   bool
	value    []byte // if inline
}

func (v *version) code(c *codec) {
	v.Position.code(c)
	c.ints(&v.created, &v.number, &v.lease)
	c.flags(&v.inline)
	c.bytes(&v.value)
}

func (v *version) keyValue(key []byte) KeyValue {
	return KeyValue{Key: key, CreateRevision: v.created, ModRevision: v.Revision, Version: v.number, Lease: v.lease}
}

func keyIn(space byte, key []byte) []byte {
	return append(append(make([]byte, 0, 1+len(key)), space), key...)
}

func eventKey(p Position) []byte {
	return p.appendTo(append(make([]byte, 0, 1+positionBytes), spaceEvent))
}

func replacedKey(key []byte, by Position) []byte {
	b := make([]byte, 0, 1+binary.MaxVarintLen32+len(key)+positionBytes)
	b = binary.AppendUvarint(append(b, spaceReplaced), uint64(len(key)))
	return by.appendTo(append(b, key...))
}

func leaseKey(space byte, id int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{space}, uint64(id))
}

func attachedKey(id int64, key []byte) []byte { return append(leaseKey(spaceAttached, id), key...) }

// parse decodes a record into v, which then aliases it. A damaged record fails the request.
func (s *store) parse(record []byte, v coded) bool {
	if !s.decoder.decode(record, v) {
		s.records.Fail(ErrInconsistent)
		return false
	}
	return true
}

// load is parse for the record with a key, and reports false if there is none.
func (s *store) load(key []byte, v coded) bool {
	record, found := s.records.Get(key)
	return found && s.parse(record, v)
}

// positionOf is the inverse of eventKey.
func (s *store) positionOf(key []byte) Position {
	if len(key) != 1+positionBytes {
		s.records.Fail(ErrInconsistent)
		return Position{}
	}
	return Position{int64(binary.BigEndian.Uint64(key[1:])), int64(binary.BigEndian.Uint64(key[9:]))}
}

// chargedBytes returns what a record counts toward State.Bytes.
func chargedBytes(key, value []byte) int64 {
	if key[0] != spaceEvent && key[0] != spaceLease {
		return 0
	}
	return int64(recordOverhead + len(value))
}

// insert adds an event or a lease.
func (s *store) insert(key, value []byte) {
	s.Bytes += chargedBytes(key, value)
	s.records.Set(key, value)
}

// erase removes an event or a lease, if it exists.
func (s *store) erase(key []byte) {
	if value, found := s.records.Get(key); found {
		s.Bytes -= chargedBytes(key, value)
		s.records.Delete(key)
	}
}
