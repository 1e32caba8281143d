package collection

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
)

// StreamID identifies an entry of a stream.
type StreamID struct{ Millis, Sequence uint64 }

const streamIDBytes = 16

var maxStreamID = StreamID{math.MaxUint64, math.MaxUint64}

// ParseStreamID parses "millis-sequence", or "millis" with the given sequence number.
func ParseStreamID(text []byte, sequence uint64) (id StreamID, valid bool) {
	first, second, both := bytes.Cut(text, []byte("-"))
	millis, err := parseUnsigned(first)
	if both && err == nil {
		sequence, err = parseUnsigned(second)
	}
	return StreamID{millis, sequence}, err == nil
}

// parseUnsigned accepts leading spaces and a sign, as Redis does in IDs.
func parseUnsigned(text []byte) (uint64, error) {
	if text = bytes.TrimLeft(text, " \t\n\v\f\r"); string(text) == "-0" {
		return 0, nil
	}
	return strconv.ParseUint(string(bytes.TrimPrefix(text, []byte("+"))), 10, 64)
}

func (id StreamID) String() string {
	return strconv.FormatUint(id.Millis, 10) + "-" + strconv.FormatUint(id.Sequence, 10)
}

// Name returns the name of the entry's element. Names sort as their IDs do.
func (id StreamID) Name() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, streamIDBytes), id.Millis), id.Sequence)
}

// StreamIDOf is the inverse of Name. It returns the zero ID for anything else.
func StreamIDOf(name []byte) StreamID {
	if len(name) != streamIDBytes {
		return StreamID{}
	}
	return StreamID{binary.BigEndian.Uint64(name), binary.BigEndian.Uint64(name[8:])}
}

// After reports whether the ID is higher than another.
func (id StreamID) After(other StreamID) bool {
	return id.Millis > other.Millis || id.Millis == other.Millis && id.Sequence > other.Sequence
}

func (id StreamID) next() StreamID {
	if id.Sequence == math.MaxUint64 {
		return StreamID{Millis: id.Millis + 1}
	}
	return StreamID{id.Millis, id.Sequence + 1}
}

func (id StreamID) key() []byte { return Stream.elementKey(id.Name()) }

// LastID returns the highest ID that a stream has had, and the zero ID for other types.
func (h Head) LastID() StreamID {
	if h.Type != Stream {
		return StreamID{}
	}
	return StreamIDOf([]byte(h.high))
}
