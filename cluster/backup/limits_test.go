package backup_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protodelim"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/bounded"
)

func TestOversizedFilesAreRefused(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{locations.ManifestPrefix + "x", locations.SegmentPrefix + "x", locations.PackPrefix + "x"} {
		path := filepath.Join(dir, name)
		if err := errors.Join(locations.Dir(dir).Put(t.Context(), name, nil), os.Truncate(path, locations.MaxBytes(name)+1)); err != nil {
			t.Fatal(err)
		}
		if _, err := locations.Dir(dir).Get(t.Context(), name); !locations.IsDamage(err) {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := backup.ReadKeys(path); !errors.As(err, new(*bounded.TooLargeError)) {
			t.Errorf("%s as a key file: %v", name, err)
		}
	}
	if _, err := locations.ReadObject(locations.SegmentPrefix+"x", bytes.NewReader(make([]byte, locations.MaxSegmentBytes+1)), 0); !locations.IsDamage(err) {
		t.Errorf("an object of unknown length: %v", err)
	}
}

func TestDecompressionIsLimited(t *testing.T) {
	var raw bytes.Buffer
	_, err1 := protodelim.MarshalTo(&raw, &adminv1.CutRecord{Value: make([]byte, 1<<20)})
	z, err2 := backup.NewEncoder()
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	const many = locations.MaxPackBytes>>20 + 1
	frame := z.EncodeAll(raw.Bytes(), nil)
	for want, c := range map[string]struct {
		data    []byte
		records int64
	}{
		"more than the limit":    {bytes.Repeat(frame, many), many},
		"more than the expected": {bytes.Repeat(frame, 2), 1},
		"window size":            {[]byte("\x28\xb5\x2f\xfd\x00\x90\x01\x00\x00"), 0}, // an empty frame that asks for 256 MiB
	} {
		storage, p := newObjects(), backup.Pack{SHA256: backup.Checksum(c.data), Records: c.records}
		storage.all[p.Name()] = c.data
		err := backup.ReadPack(t.Context(), storage, nil, &p, "", func(*adminv1.CutRecord) error { return nil })
		if bad, is := errors.AsType[*locations.DamagedError](err); !is || !strings.Contains(bad.What, want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
