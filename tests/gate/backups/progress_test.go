package backups

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

func TestAStalledRecordingWarnsUntilItResumes(t *testing.T) {
	inSite(t, oneSlowNode, func(s *site) {
		schedule := every(24 * time.Hour)
		schedule.Continuous = true
		s.set(schedule)
		time.Sleep(4 * time.Minute)
		s.wantWarnings()
		s.hanging.Store(&operation{prefix: "changes/", put: true})
		time.Sleep(4 * time.Minute)
		s.wantWarnings(health.BackupFailing)
		s.hanging.Store(nil)
		time.Sleep(70 * time.Second)
		s.wantWarnings()
	})
}

func TestSlowPruningDelaysNoBackup(t *testing.T) {
	inSite(t, oneSlowNode, func(s *site) {
		s.set(every(time.Minute))
		time.Sleep(90 * time.Second)
		s.hanging.Store(&operation{prefix: "backups/" + s.ids()[0]}) // Only pruning reads it again.
		time.Sleep(6 * time.Minute)
		if ids := s.ids(); len(ids) != 8 {
			s.Errorf("got %d backups in seven and a half minutes, want one every minute", len(ids))
		}
	})
}

func TestBackupsExpireWhileTheLocationIsFull(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	t.Run("and says so", func(t *testing.T) { expireWhileFull(t, nil) })
	t.Run("and answers 500", func(t *testing.T) { expireWhileFull(t, kverr.New(kverr.Unavailable, "%w", locations.ErrStoreFails)) })
}

func expireWhileFull(t *testing.T, fullAs error) {
	inSite(t, oneSlowNode, func(s *site) {
		s.fullAs = fullAs
		s.set(every(time.Minute))
		time.Sleep(150 * time.Second)
		s.full.Store(true)
		before := s.ids()
		time.Sleep(65 * time.Minute)
		if after := s.ids(); len(after) != 1 || after[0] != before[2] {
			s.Errorf("of the backups %v, %v remain; want only the newest", before, after)
		}
	})
}
