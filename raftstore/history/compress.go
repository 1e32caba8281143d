package history

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/minio/minlz"

	"github.com/ringfort/ringfort/raftstore/history/changes"
)

// This file compresses the payloads of frames. A compressed payload is the length of a MinLZ block, the
// block, and padding.

const (
	// maxRatio bounds how far a payload expands, and padding keeps it so. A limit on the size of the files
	// thus also limits their indexes in memory, the time to rewrite one, and what a frame can allocate.
	maxRatio = 16
	// minSaving is the inverse of the part of a payload that compression must save to be worth decoding.
	minSaving = 8
	// maxSkipped is how many frames in a row are not even tried while the values do not compress.
	maxSkipped = 15
)

// blockBuffers are shared, because a node may have a writer for each of thousands of replicas.
var blockBuffers = sync.Pool{New: func() any { return new([]byte) }}

// compressor compresses a sequence of frames. The zero value is ready for use.
type compressor struct {
	failures int // in a row
	skip     int // frames until the next attempt
}

// finishFrame is like the function of that name, but replaces the payload if it compresses well.
func (c *compressor) finishFrame(b []byte, span Span) []byte {
	if c.skip > 0 {
		c.skip--
		return finishFrame(b, plainFormat, span)
	}
	b, ok := compressPayload(b)
	if ok {
		c.failures = 0
		return finishFrame(b, compressedFormat, span)
	}
	c.skip = min(c.failures, maxSkipped)
	c.failures++
	return finishFrame(b, plainFormat, span)
}

// compressPayload overwrites the payload of an unfinished frame, unless that saves too little.
func compressPayload(b []byte) (_ []byte, ok bool) {
	buffer := blockBuffers.Get().(*[]byte)
	defer blockBuffers.Put(buffer)
	size := len(b) - headerBytes
	block, err := minlz.Encode(*buffer, b[headerBytes:], minlz.LevelFastest)
	if err != nil { // the payload is above the 8 MiB of a block
		return b, false
	}
	if cap(block) <= maxBufferBytes {
		*buffer = block
	}
	if binary.MaxVarintLen32+len(block) > size-size/minSaving {
		return b, false
	}
	b = changes.AppendBytes(b[:headerBytes], block)
	least := headerBytes + (size+maxRatio-1)/maxRatio
	return append(b, make([]byte, max(least-len(b), 0))...), true
}

func decompressPayload(payload []byte) ([]byte, error) {
	block := changes.NewDecoder(payload).Bytes()
	size, err := minlz.DecodedLen(block)
	if err != nil || size/maxRatio > len(payload) {
		return nil, fmt.Errorf("%w: a compressed frame has an invalid length", errDamaged)
	}
	plain, err := minlz.Decode(nil, block)
	if err != nil {
		return nil, fmt.Errorf("%w: decompress a frame: %w", errDamaged, err)
	}
	return plain, nil
}
