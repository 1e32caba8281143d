package identity

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
)

// maxFileBytes bounds what is read into memory from a file of ours.
const maxFileBytes = 64 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// places are where a test can crash while a file is replaced.
type places struct{ written, replaced failpoint.Name }

var placesOf = map[string]places{
	identityFile: {failpoint.IdentityWritten, failpoint.IdentityReplaced},
	planFile:     {failpoint.PlanWritten, failpoint.PlanReplaced},
	mapFile:      {failpoint.MapWritten, failpoint.MapReplaced},
}

// write replaces a file of the directory as a whole and returns once that is durable.
func (d *Dir) write(name string, data []byte) error {
	return writeFile(d.fs, d.path, name, data, d.points)
}

func writeFile(fs vfs.FS, dir, name string, data []byte, points *failpoint.Set) error {
	at, named := placesOf[name]
	if !named {
		points = nil // The other files have no failpoints.
	}
	if err := durable.ReplaceFile(fs, dir, name, data, func() { points.Hit(at.written) }); err != nil {
		return err
	}
	points.Hit(at.replaced)
	return nil
}

// readFile returns the content, or nil and no error when there is no such file.
func readFile(fs vfs.FS, path string) (data []byte, err error) {
	f, err := fs.Open(path)
	if err != nil {
		if isNotExist(err) {
			return nil, nil
		}
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	data, err = io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err == nil && len(data) > maxFileBytes {
		err = kverr.New(kverr.Format, "%s is larger than %d bytes", path, maxFileBytes)
	}
	return data, err
}

// An envelope protects a protobuf file.
//
//	| magic 4 | format u32 | crc32c of the rest u32 | payload |
const (
	envelopeFormat = 1
	envelopeHeader = 12
)

func seal(magic string, payload []byte) []byte {
	b := make([]byte, 0, envelopeHeader+len(payload))
	b = append(b, magic...)
	b = binary.BigEndian.AppendUint32(b, envelopeFormat)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(payload, castagnoli))
	return append(b, payload...)
}

func unseal(magic string, b []byte) ([]byte, error) {
	if len(b) < envelopeHeader || string(b[:4]) != magic {
		return nil, kverr.New(kverr.Format, "not a %s file", magic)
	}
	if f := binary.BigEndian.Uint32(b[4:]); f != envelopeFormat {
		return nil, kverr.New(kverr.Format, "format %d of a %s file is not supported by this version of kvnode (it supports %d)", f, magic, envelopeFormat)
	}
	payload := b[envelopeHeader:]
	if crc32.Checksum(payload, castagnoli) != binary.BigEndian.Uint32(b[8:]) {
		return nil, kverr.New(kverr.Format, "a %s file is corrupt: its checksum does not match", magic)
	}
	return payload, nil
}
