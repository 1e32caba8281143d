package pebblefix

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestABufferedTableOutlastsAPowerCut(t *testing.T) {
	disk := vfs.NewCrashableMem()
	db, err := pebble.Open("", &pebble.Options{FS: BufferTables(disk), DisableWAL: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := errors.Join(db.Set([]byte("k"), []byte("v"), pebble.NoSync), db.Flush()); err != nil {
		t.Fatal(err)
	}
	after, err := pebble.Open("", &pebble.Options{FS: disk.CrashClone(vfs.CrashCloneCfg{})})
	if err != nil {
		t.Fatal(err)
	}
	defer after.Close()
	value, closer, err := after.Get([]byte("k"))
	if err != nil || string(value) != "v" {
		t.Fatalf("%q, %v", value, err)
	}
	_ = closer.Close()
}

func TestATableThatLostAWriteIsNeverSynced(t *testing.T) {
	broken := &errorfs.Toggle{Injector: errorfs.ErrInjected}
	f, err := BufferTables(errorfs.Wrap(vfs.NewMem(), broken)).Create("1.sst", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	broken.On()
	if _, err := f.Write([]byte("block")); err != nil {
		t.Fatalf("a small write went to the disk: %v", err)
	}
	_, first := f.SyncTo(1)
	broken.Off()
	for i, err := range []error{first, f.Sync(), f.SyncData(), f.Close()} {
		if !errors.Is(err, errorfs.ErrInjected) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestOnlyTheSmallTablesOfARoomyDiskAreEnlarged(t *testing.T) {
	var tight, roomy pebble.Options
	EnlargeTables(&tight, RoomyDisk-1)
	EnlargeTables(&roomy, RoomyDisk)
	tight.EnsureDefaults()
	for level, usual := range tight.TargetFileSizes {
		if got := roomy.TargetFileSizes[level]; usual != DefaultTableBytes<<level || got != max(usual, roomyTableBytes) {
			t.Errorf("level %d has tables of %d bytes, and of %d on a roomy disk", level, usual, got)
		}
	}
}
