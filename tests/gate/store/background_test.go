package store

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

func TestJobsRestForTheClientsOfAStore(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // a large machine has a processor to spare
	synctest.Test(t, func(t *testing.T) {
		_, g := storetest.HangingDisk(t)
		s := storetest.StoreOf(g)
		expect := func(when string, rests bool) {
			t.Helper()
			job := s.Engine().Budget().NewJob(bulk.Snapshot)
			time.Sleep(3 * storage.SampleAge)
			began := time.Now()
			job.Step(1)
			if time.Now().After(began) != rests {
				t.Errorf("%s: a job rests for %v", when, time.Since(began))
			}
		}
		expect("idle", false)
		defer storetest.WriteSteadily(t, g, 200*time.Millisecond)()
		expect("with clients", true)
	})
}
