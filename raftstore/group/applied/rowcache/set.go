package rowcache

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
)

const (
	setBytes = 4 << 10 // the most that the rows of a set take
	growStep = 1 << 10 // by how much a set's buffer grows
	ways     = 32      // the most rows in a set
	maxHits  = 3
	// spare is the hit count of a row that a follower or a scan has added, until it is read.
	spare = -1
	// rowHeader precedes key and value: the owner, the version and the length of the key.
	rowHeader = 8 + 8 + 2
)

// rowID names a row. The tag is part of the key's hash, and spares most comparisons of keys.
type rowID struct {
	owner uint64
	key   []byte
	tag   uint16
}

// set holds the rows whose keys hash to it, oldest first. Its methods require the lock.
type set struct {
	sync.Mutex
	data []byte
	rows int
	tags [ways]uint16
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
	for way, tag := range s.tags[:s.rows] {
		if tag != id.tag {
			continue
		}
		row := s.row(way)
		if binary.LittleEndian.Uint64(row) == id.owner && bytes.Equal(row[rowHeader:valueOffset(row)], id.key) {
			return way
		}
	}
	return -1
}

func valueOffset(row []byte) int { return rowHeader + int(binary.LittleEndian.Uint16(row[16:])) }

func (s *set) hit(way int) { s.hits[way] = min(max(s.hits[way], 0)+1, maxHits) }

// read returns a value that is valid only under the lock.
func (s *set) read(way int) (version uint64, value []byte) {
	row := s.row(way)
	return binary.LittleEndian.Uint64(row[8:]), row[valueOffset(row):]
}

// overwrite replaces a value in place, which is possible if the new one has the same length.
func (s *set) overwrite(way int, version uint64, value []byte) bool {
	row := s.row(way)
	old := row[valueOffset(row):]
	if len(old) != len(value) {
		return false
	}
	binary.LittleEndian.PutUint64(row[8:], version)
	copy(old, value)
	return true
}

func rowSize(key, value []byte) int { return rowHeader + len(key) + len(value) }

func (s *set) hasRoom(size int) bool { return s.rows < ways && len(s.data)+size <= setBytes }

// insert appends a row for which there is room.
func (s *set) insert(id rowID, version uint64, value []byte, hits int8) {
	if need := len(s.data) + rowSize(id.key, value); need > cap(s.data) {
		s.data = append(make([]byte, 0, (need+growStep-1)/growStep*growStep), s.data...)
	}
	s.data = binary.LittleEndian.AppendUint64(s.data, id.owner)
	s.data = binary.LittleEndian.AppendUint64(s.data, version)
	s.data = binary.LittleEndian.AppendUint16(s.data, uint16(len(id.key)))
	s.data = append(append(s.data, id.key...), value...)
	s.tags[s.rows], s.ends[s.rows], s.hits[s.rows] = id.tag, uint16(len(s.data)), hits
	s.rows++
}

func (s *set) remove(way int) {
	from, to := s.start(way), int(s.ends[way])
	s.data = append(s.data[:from], s.data[to:]...)
	s.rows--
	for ; way < s.rows; way++ {
		s.tags[way], s.ends[way], s.hits[way] = s.tags[way+1], s.ends[way+1]-uint16(to-from), s.hits[way+1]
	}
}

// evictSpare evicts the oldest spare rows until one of this size fits or none is left.
func (s *set) evictSpare(size int) {
	for !s.hasRoom(size) {
		way := slices.Index(s.hits[:s.rows], spare)
		if way < 0 {
			return
		}
		s.remove(way)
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

// decay lowers all hit counts while new rows have too little room to earn a hit.
func (s *set) decay() {
	protected := 0
	for way, hits := range s.hits[:s.rows] {
		if hits > 0 {
			protected += len(s.row(way))
		}
	}
	if 4*protected <= 3*len(s.data) {
		return
	}
	for way, hits := range s.hits[:s.rows] {
		if hits > 0 {
			s.hits[way]--
		}
	}
}
