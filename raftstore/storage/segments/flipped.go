package segments

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"slices"
)

// A start has no index of the newest segment but its frames, so a damaged frame could have been
// anything: a vote, or an entry of any group. If only one bit has flipped, the frame's checksum says
// which, and that proves what the frame had (SG8).
//
// Other damage can look like one bit, about once in 4,000 times for a frame of 128 KiB. So the entry
// that was hit is only identified in this way, and its data is never used.

// identify returns the frame that was written at an offset, if the file differs from it by one bit
// that is in no change but an entry. It also returns the entry that was hit, if any.
func identify(file []byte, offset int, s salt) (_ frame, hit []EntryID, ok bool) {
	// Its length may be damaged, but it ends where the next frame begins.
	size := bytes.Index(file[offset+1:], s[:]) + 1
	if size < headerBytes+checksumBytes {
		return frame{}, nil, false
	}
	b := slices.Clone(file[offset : offset+size])
	at, ok := flipBack(b, uint32(offset))
	if !ok {
		return frame{}, nil, false
	}
	f, ok := parseFrame(b, offset, s)
	if !ok {
		return frame{}, nil, false
	}
	for start := headerBytes; start < headerBytes+len(f.changes); {
		c, size, ok := cutChange(b[start:])
		isHit := start <= at && at < start+size
		if !ok || isHit && c.Kind != PutEntry {
			return frame{}, nil, false
		}
		if isHit {
			hit = append(hit, EntryID{c.Group, c.Index})
		}
		start += size
	}
	return f, hit, true
}

// flipBack flips the bit that makes b end with its checksum, and returns the offset of its byte.
func flipBack(b []byte, seed uint32) (at int, ok bool) {
	end := len(b) - checksumBytes
	sum := crc32.Update(seed, castagnoli, b[:end])
	difference := sum ^ binary.BigEndian.Uint32(b[end:])
	if bits.OnesCount32(difference) == 1 {
		binary.BigEndian.PutUint32(b[end:], sum)
		return end, true
	}
	// A CRC is linear: what a bit does to it depends only on the bit's distance from the end.
	effect := uint32(1)
	for bit := 8*end - 1; bit >= 0; bit-- {
		effect = effect>>1 ^ effect&1*crc32.Castagnoli
		if effect == difference {
			b[bit/8] ^= 1 << (bit % 8)
			return bit / 8, true
		}
	}
	return 0, false
}
