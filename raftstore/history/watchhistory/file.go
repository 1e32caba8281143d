package watchhistory

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/durable"
)

// Name is the name of the file in the store's directory.
const Name = "watch-history"

const (
	magic       = "ringfort watch history 1\n"
	headerBytes = 8 // of a record: its length and its checksum
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// File is where a store keeps its histories while it is stopped.
type File struct {
	FS    vfs.FS
	Dir   string
	Limit int64 // on the size of all records, when writing and when reading
}

func (f File) path() string { return f.FS.PathJoin(f.Dir, Name) }

// Save writes histories until ctx ends or the file reaches its limit, and returns how many it wrote.
// Those remain usable after an error.
func (f File) Save(ctx context.Context, histories []History) (saved int, err error) {
	out, err := f.FS.Create(f.path(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if _, err := out.Write([]byte(magic)); err != nil {
		return 0, err
	}
	var record []byte
	left := f.Limit
	for i, h := range histories {
		if err := ctx.Err(); err != nil {
			return i, fmt.Errorf("no time is left: %w", err)
		}
		record = encodeRecord(record, h)
		if left -= int64(len(record)); left < 0 {
			return i, fmt.Errorf("the file would exceed its limit of %d bytes", f.Limit)
		}
		if _, err := out.Write(record); err != nil {
			return i, err
		}
	}
	return len(histories), nil
}

// encodeRecord reuses the memory of buf.
func encodeRecord(buf []byte, h History) []byte {
	record := appendHistory(append(buf[:0], make([]byte, headerBytes)...), h)
	body := record[headerBytes:]
	binary.BigEndian.PutUint32(record, uint32(len(body)))
	binary.BigEndian.PutUint32(record[4:], crc32.Checksum(body, castagnoli))
	return record
}

// Take reads the file, if there is one, and deletes it. If the file is damaged, it returns the
// histories before the damage together with an error.
func (f File) Take() ([]History, error) {
	in, err := f.FS.Open(f.path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var histories []History
	if err == nil {
		histories, err = read(in, f.Limit)
		err = errors.Join(err, in.Close())
	}
	if err := f.FS.Remove(f.path()); err != nil {
		return nil, err
	}
	// A crash must not bring the file back.
	if err := durable.SyncDir(f.FS, f.Dir); err != nil {
		return nil, err
	}
	return histories, err
}

func read(in io.Reader, limit int64) (histories []History, err error) {
	var first [len(magic)]byte
	if _, err := io.ReadFull(in, first[:]); err != nil {
		return nil, fmt.Errorf("read the name of the format: %w", err)
	}
	if string(first[:]) != magic {
		return nil, errors.New("the file has an unknown format")
	}
	for {
		var header [headerBytes]byte
		if _, err := io.ReadFull(in, header[:]); err == io.EOF {
			return histories, nil
		} else if err != nil {
			return histories, fmt.Errorf("read the header of a record: %w", err)
		}
		size := binary.BigEndian.Uint32(header[:])
		if limit -= headerBytes + int64(size); limit < 0 {
			return histories, errors.New("a record exceeds the size limit")
		}
		h, err := readBody(in, size, binary.BigEndian.Uint32(header[4:]))
		if err != nil {
			return histories, err
		}
		histories = append(histories, h)
	}
}

func readBody(in io.Reader, size, checksum uint32) (History, error) {
	body := make([]byte, size)
	if _, err := io.ReadFull(in, body); err != nil {
		return History{}, fmt.Errorf("read a record: %w", err)
	}
	if crc32.Checksum(body, castagnoli) != checksum {
		return History{}, errors.New("a record does not match its checksum")
	}
	return decodeHistory(body)
}
