package backups

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

// slowPage is the time for which a backup of a busySite reads. One that yields takes more than twice as long.
const slowPage = 500 * time.Millisecond

// busySite is one node with a slow disk, and a client that never pauses for long.
type busySite struct {
	*site
	reading chan struct{} // wakes when a backup begins to read
	last    string        // the last backup that wantNext has seen
}

func inBusySite(t *testing.T, test func(*busySite)) {
	b := &busySite{}
	slowDisk := func(_ int, o *raftstore.Options) {
		o.Hooks.AfterCutRead = func(int) {
			wake.Up(b.reading)
			time.Sleep(slowPage)
		}
	}
	inSite(t, nodetest.Options{Nodes: 1, Shards: 2, Tune: slowDisk}, func(s *site) {
		b.site, b.reading = s, make(chan struct{})
		kv := s.Client(s.T, 0)
		ctx, cancel := context.WithCancel(s.Context())
		var clients sync.WaitGroup
		defer clients.Wait()
		defer cancel()
		clients.Go(func() {
			for i := 0; clock.Sleep(ctx, 3*time.Millisecond) == nil; i++ {
				if kv.WantValue("key", "value"); i%300 == 0 { // unchanged shards would not be read
					kv.MustPut(s.KeyOf(2), "new")
					kv.MustPut(s.KeyOf(3), "new")
				}
			}
		})
		time.Sleep(2 * time.Second)
		test(b)
	})
}

// wantNext waits for the next scheduled backup.
func (b *busySite) wantNext(which string, yields bool) {
	b.Helper()
	for range 120 {
		status, _ := b.Backups()
		if last := status.GetProgress().GetLast(); last.GetId() != b.last {
			b.last = last.GetId()
			if took := time.Duration(last.GetDurationUs()) * time.Microsecond; took > 2*slowPage != yields {
				b.Errorf("%s took %v; want it to yield: %t", which, took, yields)
			}
			return
		}
		time.Sleep(slowPage / 2)
	}
	b.Fatalf("%s was not created", which)
}

func (b *busySite) takeCut(forExport bool) error {
	admin := b.admin(b.Servers[0])
	cut, err := admin.CreateCut(b.Context(), &adminv1.CreateCutRequest{ForExport: forExport})
	if err == nil {
		_, err = admin.EndCut(b.Context(), &adminv1.EndCutRequest{Cut: cut.GetCut()})
	}
	return wire.ErrorFromStatus(err, wire.MaybeSent)
}

func TestUrgentBackupsDoNotYield(t *testing.T) {
	inBusySite(t, func(b *busySite) {
		b.must(b.ScheduleBackups(b.Context(), every(10*time.Second)))
		b.wantNext("the first backup", false)

		<-b.reading
		b.must(b.takeCut(true))
		b.wantNext("a backup beside an export", true)

		<-b.reading
		if err := b.takeCut(false); err != nil && !errors.Is(err, kverr.Conflict) { // its retries may outlast the backup
			b.Fatal(err)
		}
		b.wantNext("a backup for which another one waits", false)

		b.down.Store(true)
		time.Sleep(10 * time.Second)
		b.down.Store(false)
		b.wantNext("a backup after a failure", false)
	})
}

func TestARecordingWaitsForNoBackupThatYields(t *testing.T) {
	inBusySite(t, func(b *busySite) {
		b.must(b.ScheduleBackups(b.Context(), every(time.Hour)))
		b.wantNext("the first backup", false)
		time.Sleep(10 * time.Second)

		b.hanging.Store(&operation{prefix: "changes/", put: true}) // so that the regular backup starts first
		schedule := every(10 * time.Second)
		schedule.Continuous = true
		b.must(b.ScheduleBackups(b.Context(), schedule))
		<-b.reading
		b.hanging.Store(nil)
		b.wantNext("the first backup after the start of the recording", false)
		if status, _ := b.Backups(); len(status.GetProgress().GetFailures()) > 0 {
			b.Errorf("got the status %v", status)
		}
	})
}
