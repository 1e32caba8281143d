package diskspace

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
)

func create(t *testing.T, r *rig, name string) vfs.File {
	t.Helper()
	f, err := r.FS().Create("d/"+name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func write(t *testing.T, f vfs.File, data []byte) {
	t.Helper()
	if _, err := f.Write(data); err != nil {
		t.Fatal(err)
	}
}

// The disk drops what it could not write back. So a log whose sync meets a full disk has to
// be written once more, from where the last sync ended.
func TestASyncThatMeetsAFullDisk(t *testing.T) {
	r := newRig(t, nil)
	f := create(t, r, "1.log")
	var want []byte
	for i, refused := range []int{0, 1, 1, 0, 1} {
		for range 10 {
			data := bytes.Repeat([]byte{byte('a' + i)}, 1000)
			want = append(want, data...)
			write(t, f, data)
		}
		r.disk.Behave(quotafs.Behaviour{DenySync: func(string) bool { refused--; return refused >= 0 }})
		if err := f.SyncData(); err != nil {
			t.Fatal(err)
		}
	}
	written, err := r.FS().Open("d/1.log")
	if err != nil {
		t.Fatal(err)
	}
	defer written.Close()
	if got, err := io.ReadAll(written); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the log is not what was written: %v", err)
	}
}

// What cannot be written once more must not be called synced.
func TestASyncThatCannotBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		for name, prepare := range map[string]func(vfs.File){
			"1.log": func(f vfs.File) { write(t, f, make([]byte, mostUnsynced+1)) },
			"2.log": func(f vfs.File) {
				if _, err := f.WriteAt([]byte{1}, 0); err != nil {
					t.Fatal(err)
				}
			},
			"1.sst": func(f vfs.File) { write(t, f, []byte{1}) },
		} {
			f := create(t, r, name)
			prepare(f)
			refused, start := 1, time.Now()
			r.disk.Behave(quotafs.Behaviour{DenySync: func(string) bool { refused--; return refused >= 0 }})
			if err := f.Sync(); !vfs.IsNoSpaceError(err) {
				t.Errorf("%s: %v", name, err)
			}
			if rested := time.Since(start) > 0; rested != (name == "1.sst") { // it is made again, at once
				t.Errorf("%s: the failure took %v", name, time.Since(start))
			}
			if err := f.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}
