package history

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// These are the formats of a payload.
const (
	plainFormat      = 1
	compressedFormat = 2
)

// frameBytes is the size before compression from which a frame ends before the next version.
const frameBytes = 64 << 10

// These are the offsets in a frame's header, which begins with the checksum. Numbers are big-endian.
const (
	formatAt    = 4
	lengthAt    = 5
	fromSlotAt  = 9
	toSlotAt    = 11
	afterAt     = 13
	upToAt      = 21
	headerBytes = 29
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errDamaged = errors.New("the history is damaged")
)

// beginFrame reuses a buffer for a frame, to which the caller appends the payload.
func beginFrame(buffer []byte) []byte { return append(buffer[:0], make([]byte, headerBytes)...) }

// finishFrame fills in the header.
func finishFrame(b []byte, format byte, span Span) []byte {
	b[formatAt] = format
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-headerBytes))
	binary.BigEndian.PutUint16(b[fromSlotAt:], uint16(span.Slots.From))
	binary.BigEndian.PutUint16(b[toSlotAt:], uint16(span.Slots.To))
	binary.BigEndian.PutUint64(b[afterAt:], span.After)
	binary.BigEndian.PutUint64(b[upToAt:], span.UpTo)
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[formatAt:], castagnoli))
	return b
}

// frame is a frame whose checksum has been verified.
type frame struct {
	Span
	payload    []byte // never compressed
	compressed bool   // so the payload has memory of its own
}

// plainBytes is the size of the frame without compression.
func (f *frame) plainBytes() int { return headerBytes + len(f.payload) }

// cutFrame returns the first frame of b, and what follows it.
func cutFrame(b []byte) (f frame, rest []byte, err error) {
	if len(b) < headerBytes || int64(binary.BigEndian.Uint32(b[lengthAt:])) > int64(len(b)-headerBytes) {
		return frame{}, nil, fmt.Errorf("%w: a frame is incomplete", errDamaged)
	}
	end := headerBytes + int(binary.BigEndian.Uint32(b[lengthAt:]))
	if binary.BigEndian.Uint32(b) != crc32.Checksum(b[formatAt:end], castagnoli) {
		return frame{}, nil, fmt.Errorf("%w: a frame has a wrong checksum", errDamaged)
	}
	f.Slots.From = shardmap.Slot(binary.BigEndian.Uint16(b[fromSlotAt:]))
	f.Slots.To = shardmap.Slot(binary.BigEndian.Uint16(b[toSlotAt:]))
	f.After, f.UpTo = binary.BigEndian.Uint64(b[afterAt:]), binary.BigEndian.Uint64(b[upToAt:])
	f.payload = b[headerBytes:end]
	f.compressed = b[formatAt] == compressedFormat
	if b[formatAt] != plainFormat && !f.compressed || !f.Slots.Valid() || f.After >= f.UpTo {
		return frame{}, nil, fmt.Errorf("%w: a frame has format %d and %s", errDamaged, b[formatAt], f.Span)
	}
	if f.compressed {
		f.payload, err = decompressPayload(f.payload)
	}
	return f, b[end:], err
}

// decodeFrame visits the changes in the first frame of b, which must follow previous (HF1). They
// may share the memory of b.
func decodeFrame(b []byte, previous Span, visit func(*state.Change)) (f frame, rest []byte, err error) {
	f, rest, err = cutFrame(b)
	if err != nil {
		return frame{}, nil, err
	}
	if !f.follows(previous) {
		return frame{}, nil, fmt.Errorf("%w: %s do not follow %s", errDamaged, f.Span, previous)
	}
	var c state.Change
	for d := changes.NewDecoder(f.payload); d.More(); {
		before := c.Version
		c = d.Change()
		if !d.Require(f.has(c.Version) && c.Version >= before) {
			return frame{}, nil, fmt.Errorf("%w: a change among %s is malformed", errDamaged, f.Span)
		}
		visit(&c)
	}
	return f, rest, nil
}

// decoded describes consecutive frames.
type decoded struct {
	last       Span
	plainBytes int // their size without compression
	heldBytes  int // the memory that their changes may refer to
}

// decodeFrames is decodeFrame for all frames of b.
func decodeFrames(b []byte, previous Span, visit func(*state.Change)) (decoded, error) {
	d := decoded{last: previous, heldBytes: len(b)}
	for len(b) > 0 {
		f, rest, err := decodeFrame(b, d.last, visit)
		if err != nil {
			return decoded{}, err
		}
		d.last = f.Span
		d.plainBytes += f.plainBytes()
		if f.compressed {
			d.heldBytes += len(f.payload)
		}
		b = rest
	}
	return d, nil
}
