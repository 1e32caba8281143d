package pebblefix

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

const pause = time.Minute

// A pause ends: what Pebble wanted to compact meanwhile is compacted after it,
// although nobody writes any more. Pebble itself asks once and then waits to be
// told.
func TestCompactionsGoOnAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := NewScheduler()
		o := &pebble.Options{FS: vfs.NewMem(), L0CompactionThreshold: 2, FormatMajorVersion: pebble.FormatNewest}
		o.Experimental.CompactionScheduler = scheduler
		db, err := pebble.Open("db", o)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		layers := func() int32 { return db.Metrics().Levels[0].Sublevels }
		scheduler.Pause(pause)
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
		time.Sleep(pause)
		synctest.Wait()
		if layers() != 0 {
			t.Errorf("%d layers a minute later: nothing is compacted any more", layers())
		}
		scheduler.Pause(pause) // the database is closed in a pause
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

func withSteppedDB(t *testing.T, test func(*testing.T, *Scheduler, steppedDB)) {
	synctest.Test(t, func(t *testing.T) {
		s, db := NewScheduler(), steppedDB{make(chan bool)}
		s.Register(1, db)
		defer s.Unregister()
		defer close(db.accept)
		test(t, s, db)
	})
}

func TestSchedulerOffersTheSlotOfAFinishedCompaction(t *testing.T) {
	withSteppedDB(t, func(t *testing.T, s *Scheduler, db steppedDB) {
		_, slot := s.TrySchedule()
		slot.Done()
		first, second := db.answer(true), db.answer(true)
		if !first || second {
			t.Errorf("first offer %t, second %t; want exactly one", first, second)
		}
	})
}

func TestSchedulerRepeatsAnOfferThatCausedARefusal(t *testing.T) {
	withSteppedDB(t, func(t *testing.T, s *Scheduler, db steppedDB) {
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
	withSteppedDB(t, func(t *testing.T, s *Scheduler, db steppedDB) {
		for range 3 {
			s.Pause(pause)
			time.Sleep(pause - time.Second)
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
	withSteppedDB(t, func(t *testing.T, s *Scheduler, db steppedDB) {
		s.UpdateGetAllowedWithoutPermission()
		synctest.Wait()
		unregistered := make(chan struct{})
		go func() {
			s.Unregister()
			close(unregistered)
		}()
		synctest.Wait()
		select {
		case <-unregistered:
			t.Error("Unregister returned during a call of the database")
		default:
		}
		db.answer(false)
		s.UpdateGetAllowedWithoutPermission()
		if db.answer(true) {
			t.Error("a compaction started after Unregister")
		}
	})
}
