package segments

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A frame is the unit that survives a crash whole or not at all (SG1). Its checksum starts from its
// offset, so that it is valid in one place only.
//
//	salt 8 | length of the changes u32 | durable bytes of the file u32 | changes | crc32c u32
const (
	saltBytes   = 8
	lengthAt    = saltBytes
	durableAt   = lengthAt + 4
	headerBytes = durableAt + 4

	// maxFileBytes keeps all offsets within 32 bits. Segments end far below it.
	maxFileBytes = 1<<31 - 1
	// keptBufferBytes is the size up to which a buffer is kept for the next frame.
	keptBufferBytes = 8 << 20
)

type salt [saltBytes]byte

// frame is a frame that has been read.
type frame struct {
	changes []byte
	durable int // how much of the file had been synced when it was written
	end     int
}

// frameAt returns the frame at an offset of a file, if a valid one begins there.
func frameAt(file []byte, offset int, s salt) (_ frame, ok bool) {
	return parseFrame(file[offset:], offset, s)
}

// parseFrame is frameAt for the bytes from that offset on.
func parseFrame(b []byte, offset int, s salt) (_ frame, ok bool) {
	if len(b) < headerBytes+checksumBytes || salt(b) != s {
		return frame{}, false
	}
	length := binary.BigEndian.Uint32(b[lengthAt:])
	if uint64(length) > uint64(len(b)-headerBytes-checksumBytes) {
		return frame{}, false
	}
	size := headerBytes + int(length)
	if binary.BigEndian.Uint32(b[size:]) != crc32.Update(uint32(offset), castagnoli, b[:size]) {
		return frame{}, false
	}
	durable := int(binary.BigEndian.Uint32(b[durableAt:]))
	return frame{changes: b[headerBytes:size], durable: durable, end: offset + size + checksumBytes}, true
}

// wasDurable reports whether any later frame states that the byte at an offset had been synced (SG3).
func wasDurable(file []byte, offset int, s salt) bool {
	for at := offset + 1; at < len(file); at++ {
		skipped := bytes.Index(file[at:], s[:])
		if skipped < 0 {
			break
		}
		at += skipped
		if f, ok := frameAt(file, at, s); ok && f.durable > offset {
			return true
		}
	}
	return false
}

// frameWriter appends frames to one file.
type frameWriter struct {
	file    vfs.File
	out     io.Writer // writes to file at end
	salt    salt
	end     int
	durable int
	buffer  []byte
	slots   []slot
}

// append writes one frame, and returns where its changes are. The next call overwrites the result.
func (w *frameWriter) append(changes []Change) ([]slot, error) {
	b := append(w.buffer[:0], w.salt[:]...)
	b = binary.BigEndian.AppendUint32(b, 0) // the length is not known yet
	b = binary.BigEndian.AppendUint32(b, uint32(w.durable))
	w.slots = w.slots[:0]
	for i := range changes {
		start := len(b)
		b = appendChange(b, &changes[i])
		w.slots = append(w.slots, slot{offset: uint32(w.end + start), length: uint32(len(b) - start)})
	}
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-headerBytes))
	b = binary.BigEndian.AppendUint32(b, crc32.Update(uint32(w.end), castagnoli, b))
	if len(b) > maxFileBytes-w.end {
		return nil, fmt.Errorf("a write of %d bytes does not fit into a segment", len(b))
	}
	if cap(b) <= keptBufferBytes {
		w.buffer = b
	}
	if _, err := w.out.Write(b); err != nil {
		return nil, err
	}
	w.end += len(b)
	return w.slots, nil
}

func (w *frameWriter) sync() error {
	if w.durable == w.end {
		return nil
	}
	if err := w.file.SyncData(); err != nil {
		return err
	}
	w.durable = w.end
	return nil
}
