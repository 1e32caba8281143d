package statedb

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func elementKey(n byte) []byte { return []byte{0, 1, 0x32, n} }

func countElements(t *testing.T, db *DB) (live int, points uint64) {
	view, err := db.NewPointReader()
	if err != nil {
		t.Fatal(err)
	}
	before := db.PointsPassed()
	err = view.Walk(elementKey(0), elementKey(100), false, func(_, _ []byte) bool { live++; return true })
	if err := errors.Join(err, view.Close()); err != nil {
		t.Fatal(err)
	}
	return live, db.PointsPassed() - before
}

func TestGP1_EveryKindOfWriteSplitsAGap(t *testing.T) {
	key := elementKey(50)
	for name, write := range map[string]func(*DB) error{
		"set": func(db *DB) error { return db.Set(key, nil, pebble.NoSync) },
		"batch": func(db *DB) error {
			b := db.NewBatch()
			return errors.Join(b.Set(key, nil), b.Commit(), b.Close())
		},
		"ingest": func(db *DB) error {
			file, err := db.opts.FS.Create("table", vfs.WriteCategoryUnspecified)
			if err != nil {
				return err
			}
			w := sstable.NewWriter(objstorageprovider.NewFileWritable(file), sstable.WriterOptions{TableFormat: db.TableFormat()})
			return errors.Join(w.Set(key, nil), w.Close(), db.Flush(), db.IngestAndExcise(t.Context(), []string{"table"}, []byte{0, 1}, []byte{0, 2}))
		},
	} {
		db := openOn(t, vfs.NewMem(), nil)
		for n := range byte(100) {
			if err := db.Delete(elementKey(n), pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}
		for _, want := range []uint64{100, 0} {
			if _, points := countElements(t, db); points != want {
				t.Fatalf("a walk passes %d tombstones, want %d", points, want)
			}
		}
		err := write(db)
		if live, _ := countElements(t, db); err != nil || live != 1 {
			t.Errorf("%s: got %d elements and %v", name, live, err)
		}
	}
}

// Scans have gaps among all kinds of records, and some of those reach across slots.
func TestGP1_EveryKindOfRecordSplitsAGap(t *testing.T) {
	data, own, entry := []byte{0, 1, 0x10, 'k'}, []byte{0, 2, 0, 1}, []byte{0xf1, 'k'}
	db := openOn(t, vfs.NewMem(), nil)
	scan := func() (live int, jumps uint64) {
		view := db.NewGapView()
		defer view.Publish()
		it, err := db.NewIter(nil)
		if err != nil {
			t.Fatal(err)
		}
		defer it.Close()
		c := view.NewCursor(it, []byte{0}, []byte{0xff})
		for ok := c.First(); ok; ok = c.Next() {
			live++
		}
		return live, view.Jumps()
	}
	for n := range byte(100) {
		if err := db.Delete(elementKey(n), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	scan()
	b := db.NewBatch()
	if err := errors.Join(b.SetString(data, nil, nil), b.Set(own, nil), b.Set(entry, nil), b.Commit(), b.Close()); err != nil {
		t.Fatal(err)
	}
	if live, jumps := scan(); live != 3 || jumps == 0 {
		t.Errorf("the scan has found %d of 3 records, across %d gaps", live, jumps)
	}
}
