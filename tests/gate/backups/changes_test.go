package backups

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
)

func continuous() *adminv1.BackupSchedule {
	schedule := every(24 * time.Hour)
	schedule.Continuous = true
	return schedule
}

// moment is a time, and the keys that the cluster had then.
type moment struct {
	at   time.Time
	keys []string
}

// overflow is more writes than a shard's history in memory holds.
const overflow = 12

// write adds n keys of 512 KiB.
func (s *site) write(n int) (m moment) {
	s.Helper()
	kv, err := client.Open(s.Context(), s.Running()[0].Address(), client.WithDialer(s.Dial), client.WithClock(clock.NewVirtual()), client.WithTimeout(time.Minute))
	s.must(err)
	for range n {
		time.Sleep(10 * time.Millisecond)
		put, err := kv.Put(s.Context(), fmt.Sprint(time.Now().UnixMicro()), make([]byte, 512<<10))
		s.must(err)
		m.at = time.UnixMicro(int64(put.Version))
	}
	for item, err := range kv.Scan(s.Context(), client.All(), client.KeysOnly()) {
		s.must(err)
		m.keys = append(m.keys, item.Key)
	}
	s.must(kv.Close())
	return m
}

// keyList is the target of a restore without deletes.
type keyList struct {
	restores.Target
	mu   sync.Mutex
	keys []string
}

func (l *keyList) Put(_ context.Context, key string, _ []byte, _ restores.Expiry) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys = append(l.keys, key)
	return nil
}

func (s *site) wantRestorable(moments ...moment) {
	s.Helper()
	newest, err := backup.Find(s.Context(), &s.shared, "")
	s.must(err)
	for _, m := range moments {
		past, err := backup.FindPast(s.Context(), &s.shared, newest, m.at)
		s.must(err)
		var got keyList
		_, err = restores.Restore(s.Context(), past, &s.shared, nil, &got, restores.RestoreOptions{})
		s.must(err)
		slices.Sort(got.keys)
		if !slices.Equal(got.keys, m.keys) {
			s.Errorf("at %s: got %v, want %v", m.at, got.keys, m.keys)
		}
	}
}

func TestBS7_RecordingOutlastsACrashAndAnOutage(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		runner := s.set(continuous())
		unsaved := s.write(1)
		runner.Crash(0, nil)
		withoutRunner := s.write(overflow)
		time.Sleep(30 * time.Second)
		s.must(runner.Start())
		time.Sleep(5 * time.Second)

		s.down.Store(true)
		withoutStore := s.write(2 * overflow)
		time.Sleep(30 * time.Second)
		s.down.Store(false)
		time.Sleep(80 * time.Second)
		s.wantRestorable(unsaved, withoutRunner, withoutStore)
		s.wantWarnings()
	})
}

func TestANewContinuousScheduleBeginsWithOneBackup(t *testing.T) {
	for _, packTime := range []time.Duration{0, 10 * time.Second} {
		inSite(t, nodetest.Options{}, func(s *site) {
			s.delay.Store(int64(packTime))
			s.must(s.ScheduleBackups(s.Context(), continuous()))
			time.Sleep(2 * time.Minute) // This virtual time lets a second backup finish.
			ids, err := backup.IDs(s.Context(), &s.shared)
			s.must(err)
			if len(ids) != 1 {
				s.Errorf("if a pack takes %s, the backups are %v, want one", packTime, ids)
			}
			s.wantWarnings()
		})
	}
}

func TestBS7_TheFirstBackupWaitsForAPositionButNotForever(t *testing.T) {
	inSite(t, oneSlowNode, func(s *site) {
		s.hanging.Store(&operation{prefix: "changes/", put: true})
		s.set(continuous())
		if ids := s.ids(); len(ids) > 0 {
			s.Errorf("a crash would lose the changes after %v", ids)
		}
		time.Sleep(time.Minute)
		if len(s.ids()) != 1 {
			s.Error("a failure of the recording prevents backups")
		}
	})
}

func TestBS5_NothingIsWrittenWithoutTheMarker(t *testing.T) {
	inSite(t, oneSlowNode, func(s *site) {
		s.set(continuous())
		list := func(prefix string) []locations.Object {
			objects, err := s.shared.List(s.Context(), prefix)
			s.must(err)
			return objects
		}
		top := list("")
		marker := top[slices.IndexFunc(top, func(o locations.Object) bool { return strings.HasPrefix(o.Name, "schedule-") })].Name
		s.must(s.shared.Delete(s.Context(), marker))
		removed := time.Now()
		away := s.write(overflow)
		time.Sleep(5 * time.Minute)
		for _, o := range slices.Concat(list("packs/"), list("changes/"), list("backups/")) {
			if o.Modified.After(removed) {
				s.Errorf("%s was written without the marker", o.Name)
			}
		}
		s.must(s.shared.Put(s.Context(), marker, nil))
		time.Sleep(80 * time.Second)
		s.wantRestorable(away)
		s.wantWarnings()
	})
}

func TestARemovedScheduleSavesItsLastChanges(t *testing.T) {
	inSite(t, oneSlowNode, func(s *site) {
		s.set(continuous())
		last := s.write(1)
		time.Sleep(2 * time.Second)
		s.delay.Store(int64(time.Second / 2))
		s.set(nil)
		s.wantRestorable(last)
	})
}

func TestTheStatusNamesAGapAsTheLocationDoes(t *testing.T) {
	withoutFiles := oneSlowNode
	withoutFiles.Tune = func(_ int, o *raftstore.Options) { o.HistoryLimits = nil }
	inSite(t, withoutFiles, func(s *site) {
		s.set(continuous())
		time.Sleep(time.Minute)
		s.down.Store(true)
		time.Sleep(5 * time.Minute)
		s.write(overflow)
		time.Sleep(time.Minute)
		s.down.Store(false)
		time.Sleep(2 * time.Minute)
		s.wantWarnings(health.BackupGap)

		catalog, err := backup.OpenCatalog(s.Context(), &s.shared)
		s.must(err)
		listed := slices.DeleteFunc(catalog.Entries(), func(e backup.Entry) bool { return e.Gap.From.IsZero() })
		gaps := s.progress().GetGaps()
		if len(listed) != 1 || len(gaps) != 1 || gaps[0].FromUs != listed[0].Gap.From.UnixMicro() || gaps[0].ToUs != listed[0].Gap.To.UnixMicro() {
			s.Errorf("the status has the gaps %v, and the location %+v", gaps, listed)
		}
	})
}
