package pebblefix

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/internal/durable"
)

// changeManifest has a database replace its manifest, and calls before ahead of each operation on the disk.
func changeManifest(t *testing.T, before func(*vfs.MemFS, errorfs.Op)) {
	disk := vfs.NewCrashableMem()
	watching := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(op errorfs.Op) error {
		before(disk, op)
		return nil
	})}
	if err := durable.MakeDir(disk, "db", 0o700); err != nil {
		t.Fatal(err)
	}
	db, err := pebble.Open("db", &pebble.Options{FS: OrderManifests(errorfs.Wrap(disk, watching)), DisableWAL: true, MaxManifestFileSize: 1})
	if err != nil {
		t.Fatal(err)
	}
	watching.On()
	if err := errors.Join(db.Set([]byte("k"), nil, pebble.NoSync), db.Flush(), db.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestAChangeOfTheManifestOutlastsAPowerCut(t *testing.T) {
	var cuts []*vfs.MemFS
	changeManifest(t, func(disk *vfs.MemFS, op errorfs.Op) {
		if op.Kind != errorfs.OpFileSync || op.Path != "db" {
			return
		}
		for seed := range uint64(20) {
			cuts = append(cuts, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(seed, 1))}))
		}
	})
	if len(cuts) == 0 {
		t.Fatal("the directory was never synced")
	}
	for i, disk := range cuts {
		db, err := pebble.Open("db", &pebble.Options{FS: disk, ReadOnly: true})
		if err == nil {
			err = db.Close()
		}
		if err != nil {
			t.Errorf("cut %d: %v", i, err)
		}
	}
}

// The file system in memory never keeps a removal that was not synced, so this test looks at the order.
func TestTheOldMarkerGoesOnlyAfterTheNewOneIsDurable(t *testing.T) {
	var created string
	var removals int
	changeManifest(t, func(disk *vfs.MemFS, op errorfs.Op) {
		switch {
		case !strings.Contains(op.Path, manifestMarker):
		case op.Kind == errorfs.OpCreate:
			created = op.Path
		case op.Kind == errorfs.OpRemove:
			removals++
			if _, err := disk.CrashClone(vfs.CrashCloneCfg{}).Stat(created); err != nil {
				t.Error(err)
			}
		}
	})
	if removals == 0 {
		t.Errorf("no file named %s* was replaced", manifestMarker)
	}
}
