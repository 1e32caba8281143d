package statedb

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	_ "github.com/ringfort/ringfort/internal/racebubble"
)

// A pause ends: what Pebble wanted to compact meanwhile is compacted after it,
// although nobody writes any more. Pebble itself asks once and then waits to be
// told.
func TestCompactionsGoOnAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := newPausingScheduler()
		o := &pebble.Options{FS: vfs.NewMem(), L0CompactionThreshold: 2, FormatMajorVersion: pebble.FormatNewest}
		o.Experimental.CompactionScheduler = scheduler
		db, err := pebble.Open("db", o)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		layers := func() int32 { return db.Metrics().Levels[0].Sublevels }
		scheduler.pause()
		for range 5 {
			for i := range 10 {
				if err := db.Set(fmt.Append(nil, i), []byte("v"), pebble.NoSync); err != nil {
					t.Fatal(err)
				}
			}
			if err := db.Flush(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if layers() != 5 {
			t.Fatalf("%d layers: the pause was none", layers())
		}
		time.Sleep(damagePause)
		synctest.Wait()
		if layers() != 0 {
			t.Errorf("%d layers a minute later: nothing is compacted any more", layers())
		}
		scheduler.pause() // the database is closed in a pause
	})
}

// flushOverlapping adds a sublevel over a key range.
func flushOverlapping(t *testing.T, db *DB, prefix byte) {
	t.Helper()
	err := errors.Join(db.Set([]byte{prefix, 0}, nil, pebble.NoSync), db.Set([]byte{prefix, 9}, nil, pebble.NoSync), db.Flush())
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

// endlessCompactions is a disk on which compactions wait until it is released.
type endlessCompactions struct {
	vfs.FS
	released chan struct{}
}

func (fs endlessCompactions) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == compactionCategory {
		<-fs.released
	}
	return fs.FS.Create(name, category)
}

// Pebble asks for a second compaction before the backlog allows it, and never again. The flush that
// allows it must start it, although the first has not ended.
func TestAFlushStartsTheCompactionsThatItAllows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := endlessCompactions{vfs.NewMem(), make(chan struct{})}
		db := openOn(t, disk, nil)
		defer close(disk.released)
		short := true
		db.opts.LowSpace = func() bool { return short }
		for _, prefix := range []byte{1, 1, 2, 2, 2} {
			flushOverlapping(t, db, prefix)
		}
		if n := db.Metrics().Compact.NumInProgress; n != 1 {
			t.Fatalf("%d compactions run while space is low; want 1", n)
		}
		short = false
		flushOverlapping(t, db, 2)
		if n := db.Metrics().Compact.NumInProgress; n != 2 {
			t.Errorf("%d compactions run; want 2", n)
		}
	})
}

// steppedDB allows one compaction and always claims to have one waiting. Each offer blocks until
// the test answers it.
type steppedDB struct{ accept chan bool }

func (steppedDB) GetAllowedWithoutPermission() int { return 1 }

func (steppedDB) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	return true, pebble.WaitingCompaction{}
}

func (db steppedDB) Schedule(pebble.CompactionGrantHandle) bool { return <-db.accept }

// answer answers the pending offer, and reports whether there was one.
func (db steppedDB) answer(accept bool) bool {
	synctest.Wait()
	select {
	case db.accept <- accept:
		return true
	default:
		return false
	}
}

func withSteppedDB(t *testing.T, test func(*testing.T, *pausingScheduler, steppedDB)) {
	synctest.Test(t, func(t *testing.T) {
		s, db := newPausingScheduler(), steppedDB{make(chan bool)}
		s.Register(1, db)
		defer s.Unregister()
		defer close(db.accept)
		test(t, s, db)
	})
}

func TestSchedulerOffersTheSlotOfAFinishedCompaction(t *testing.T) {
	withSteppedDB(t, func(t *testing.T, s *pausingScheduler, db steppedDB) {
		_, slot := s.TrySchedule()
		slot.Done()
		first, second := db.answer(true), db.answer(true)
		if !first || second {
			t.Errorf("first offer %t, second %t; want exactly one", first, second)
		}
	})
}

func TestSchedulerRepeatsAnOfferThatCausedARefusal(t *testing.T) {
	withSteppedDB(t, func(t *testing.T, s *pausingScheduler, db steppedDB) {
		s.UpdateGetAllowedWithoutPermission()
		synctest.Wait()
		granted, _ := s.TrySchedule()
		if granted {
			t.Error("the only slot was both offered and granted")
		}
		db.answer(false)
		if !db.answer(true) {
			t.Error("the refused compaction waits forever")
		}
	})
}

func TestSchedulerExtendsAPause(t *testing.T) {
	withSteppedDB(t, func(t *testing.T, s *pausingScheduler, db steppedDB) {
		for range 3 {
			s.pause()
			time.Sleep(damagePause - time.Second)
			s.UpdateGetAllowedWithoutPermission()
			if db.answer(true) {
				t.Fatal("a compaction started during the pause")
			}
		}
		time.Sleep(time.Second)
		if !db.answer(true) {
			t.Error("no compaction started after the pause")
		}
	})
}

func TestSchedulerLeavesAClosedDatabaseAlone(t *testing.T) {
	withSteppedDB(t, func(t *testing.T, s *pausingScheduler, db steppedDB) {
		s.UpdateGetAllowedWithoutPermission()
		synctest.Wait()
		unregistered := make(chan struct{})
		go func() {
			s.Unregister()
			close(unregistered)
		}()
		synctest.Wait()
		if isClosed(unregistered) {
			t.Error("Unregister returned during a call of the database")
		}
		db.answer(false)
		s.UpdateGetAllowedWithoutPermission()
		if db.answer(true) {
			t.Error("a compaction started after Unregister")
		}
	})
}

func TestCompactionsScaleWithProcessorsAndDisk(t *testing.T) {
	for _, c := range []struct {
		processors int
		disk       uint64
		want       int
	}{{1, 0, 2}, {16, 1 << 40, 8}, {128, 1 << 40, mostCompactions}, {16, 6 << 30, 3}, {16, 1 << 30, 1}} {
		db := &DB{opts: Options{Processors: c.processors, DiskBytes: c.disk}}
		if got := db.maxCompactions(); got != c.want {
			t.Errorf("%+v: %d compactions", c, got)
		}
	}
}
