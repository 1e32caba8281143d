package rowcache

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/ringfort/ringfort/raftstore/state"
)

const (
	setBytes = 32 << 10 // the largest buffer of a set
	growStep = 4 << 10  // by how much a set's buffer grows
	ways     = 256      // the most rows in a set, including removed ones

	// A removed row leaves a hole, because closing it would move most of the buffer. These reserves
	// ensure that a compaction makes room for many rows.
	reservedBytes = setBytes / 16
	reservedWays  = ways / 16

	maxHits = 3
	// spare is the hit count of a row that a follower or a scan has added, until it is read.
	spare = -1
	// A hole has a hit count that no eviction chooses, and a tag that no key has.
	holeHits = math.MaxInt8
	holeTag  = 0
)

// A row is a header with these offsets, the key and the value.
const (
	ownerAt     = 0
	versionAt   = 8
	expiresAt   = 16
	keyLengthAt = 24
	ephemeralAt = 26
	rowHeader   = 27
)

// rowID names a row. The tag is part of the key's hash, and spares most comparisons of keys.
type rowID struct {
	owner uint64
	key   []byte
	tag   byte
}

// set holds the rows whose keys hash to it, oldest first. Its methods require the lock.
type set struct {
	sync.Mutex
	data []byte
	rows int // including holes

	holes, holeBytes int

	tags [ways]byte
	ends [ways]uint16 // offsets in data
	hits [ways]int8
}

func (s *set) start(way int) int {
	if way == 0 {
		return 0
	}
	return int(s.ends[way-1])
}

func (s *set) row(way int) []byte { return s.data[s.start(way):s.ends[way]] }

// find returns the way of a row, or -1.
func (s *set) find(id rowID) int {
	for way := 0; ; way++ {
		skipped := bytes.IndexByte(s.tags[way:s.rows], id.tag)
		if skipped < 0 {
			return -1
		}
		way += skipped
		row := s.row(way)
		if binary.LittleEndian.Uint64(row[ownerAt:]) == id.owner && bytes.Equal(row[rowHeader:valueOffset(row)], id.key) {
			return way
		}
	}
}

func valueOffset(row []byte) int {
	return rowHeader + int(binary.LittleEndian.Uint16(row[keyLengthAt:]))
}

func (s *set) hit(way int) { s.hits[way] = min(max(s.hits[way], 0)+1, maxHits) }

// read returns a value whose data is valid only under the lock.
func (s *set) read(way int) state.Value {
	row := s.row(way)
	return state.Value{
		Version:   binary.LittleEndian.Uint64(row[versionAt:]),
		Expires:   binary.LittleEndian.Uint64(row[expiresAt:]),
		Ephemeral: row[ephemeralAt] != 0,
		Data:      row[valueOffset(row):],
	}
}

// describe replaces all of a row's value but its data.
func (s *set) describe(way int, v *state.Value) {
	row := s.row(way)
	binary.LittleEndian.PutUint64(row[versionAt:], v.Version)
	binary.LittleEndian.PutUint64(row[expiresAt:], v.Expires)
	row[ephemeralAt] = 0
	if v.Ephemeral {
		row[ephemeralAt] = 1
	}
}

// overwrite replaces a value in place, which is possible if the new one has the same length.
func (s *set) overwrite(way int, v *state.Value) bool {
	old := s.read(way).Data
	if len(old) != len(v.Data) {
		return false
	}
	s.describe(way, v)
	copy(old, v.Data)
	return true
}

func rowSize(key, value []byte) int { return rowHeader + len(key) + len(value) }

func (s *set) liveBytes() int { return len(s.data) - s.holeBytes }

func (s *set) hasRoom(size int) bool {
	return s.rows-s.holes < ways-reservedWays && s.liveBytes()+size <= setBytes-reservedBytes
}

// insert appends a row for which there is room.
func (s *set) insert(id rowID, v *state.Value, hits int8) {
	if size := rowSize(id.key, v.Data); s.rows == ways || len(s.data)+size > cap(s.data) {
		s.compact(size + reservedBytes)
	}
	var header [rowHeader]byte
	binary.LittleEndian.PutUint64(header[ownerAt:], id.owner)
	binary.LittleEndian.PutUint16(header[keyLengthAt:], uint16(len(id.key)))
	s.data = append(s.data, header[:]...)
	s.data = append(s.data, id.key...)
	s.data = append(s.data, v.Data...)
	s.push(id.tag, hits)
	s.describe(s.rows-1, v)
}

// push makes a row of the bytes that follow the last one.
func (s *set) push(tag byte, hits int8) {
	s.tags[s.rows] = tag
	s.ends[s.rows] = uint16(len(s.data))
	s.hits[s.rows] = hits
	s.rows++
}

// compact closes the holes, in a larger buffer if this one would not have so many free bytes.
func (s *set) compact(free int) {
	old, ends := s.data, s.ends[:s.rows]
	need := s.liveBytes() + free
	s.data = old[:0]
	if need > cap(old) {
		s.data = make([]byte, 0, (need+growStep-1)/growStep*growStep)
	}
	s.rows = 0
	s.holes, s.holeBytes = 0, 0
	var start uint16
	for way, end := range ends {
		if s.tags[way] != holeTag {
			s.data = append(s.data, old[start:end]...)
			s.push(s.tags[way], s.hits[way])
		}
		start = end
	}
}

func (s *set) remove(way int) {
	s.tags[way], s.hits[way] = holeTag, holeHits
	s.holes++
	s.holeBytes += len(s.row(way))
}

// evictSpare evicts the oldest spare rows until one of this size fits or none is left.
func (s *set) evictSpare(size int) {
	for way := 0; way < s.rows && !s.hasRoom(size); way++ {
		if s.hits[way] == spare {
			s.remove(way)
		}
	}
}

// makeRoom evicts rows until one of this size fits.
func (s *set) makeRoom(size int) {
	for !s.hasRoom(size) {
		s.decay()
		hits := s.hits[:s.rows]
		s.remove(slices.Index(hits, slices.Min(hits)))
	}
}

func wasHit(hits int8) bool { return hits > 0 && hits != holeHits }

// decay lowers all hit counts while new rows have too little room to earn a hit.
func (s *set) decay() {
	protected := 0
	for way, hits := range s.hits[:s.rows] {
		if wasHit(hits) {
			protected += len(s.row(way))
		}
	}
	if 4*protected <= 3*s.liveBytes() {
		return
	}
	for way, hits := range s.hits[:s.rows] {
		if wasHit(hits) {
			s.hits[way]--
		}
	}
}
