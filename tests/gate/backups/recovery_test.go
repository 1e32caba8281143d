package backups

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// oneSlowNode makes an hour cheap to simulate.
var oneSlowNode = nodetest.Options{Nodes: 1, Configure: func(_ int, c *config.Config) { c.ElectionTimeout = 10 * time.Second }}

func (s *site) progress() *adminv1.BackupProgress {
	status, _ := s.Backups()
	return status.GetProgress()
}

func (s *site) deleteAll(prefix string) {
	objects, err := s.shared.List(s.Context(), prefix)
	s.must(err)
	for _, o := range objects {
		s.must(s.shared.Delete(s.Context(), o.Name))
	}
}

func TestALowerKeepPrunesAFullLocation(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	inSite(t, oneSlowNode, func(s *site) {
		schedule := every(10 * time.Minute)
		schedule.KeepUs *= 2
		s.set(schedule)
		time.Sleep(81 * time.Minute)
		s.full.Store(true)
		before := len(s.ids())
		if s.set(every(10 * time.Second)); len(s.ids()) >= before {
			s.Errorf("none of %d backups was pruned: %v", before, s.progress())
		}
	})
}

func TestOnlyALocationThatNoNodeFindsHasNoLastBackup(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		s.nodes[s.set(every(24*time.Hour)).Index].unmounted.Store(true)
		if time.Sleep(100 * time.Second); s.progress().GetLast() == nil || len(s.ids()) != 1 {
			s.Fatalf("after one node lost its mount: %v, %v", s.progress(), s.ids())
		}
		s.deleteAll("")
		if time.Sleep(100 * time.Second); s.progress().GetLast() != nil {
			s.Errorf("after the location was emptied: %v", s.progress())
		}
	})
}

func TestAGapIsAFailureUntilItHasANewBackup(t *testing.T) {
	inSite(t, oneSlowNode, func(s *site) {
		schedule := every(24 * time.Hour)
		schedule.Continuous = true
		s.set(schedule)
		time.Sleep(2 * time.Minute)
		s.delay.Store(int64(5 * time.Minute))
		s.deleteAll("packs/")
		s.deleteAll("backups/")
		time.Sleep(time.Minute)
		noticed := time.Now().UnixMicro()
		time.Sleep(2 * time.Minute)
		if p := s.progress(); !strings.Contains(p.GetFailures()["changes"], "cannot be restored") || p.GetChangesUntilUs() > noticed {
			s.Errorf("during the gap: %v", p)
		}
		s.delay.Store(0)
		time.Sleep(5 * time.Minute)
		if p := s.progress(); len(p.GetFailures()) > 0 || p.GetChangesUntilUs() < noticed {
			s.Errorf("after the gap: %v", p)
		}
	})
}

func TestRecordingContinuesOnANodeWithThePreviousKey(t *testing.T) {
	inSite(t, oneSlowNode, func(s *site) {
		//lint:ignore SA1019 Users have X25519 keys, which must keep working.
		previous, err := age.GenerateX25519Identity()
		s.must(err)
		//lint:ignore SA1019 Users have X25519 keys, which must keep working.
		next, err := age.GenerateX25519Identity()
		s.must(err)
		schedule := every(24 * time.Hour)
		schedule.Continuous = true
		for i, key := range []*age.X25519Identity{previous, next, previous} {
			s.nodes[0].key = key.Recipient().String()
			s.must(errors.Join(s.Servers[0].Stop(), s.Servers[0].Start()))
			time.Sleep(30 * time.Second)
			s.set(schedule)
			began := time.Now().UnixMicro()
			time.Sleep(3 * time.Minute)
			if p := s.progress(); len(p.GetFailures()) > 0 || p.GetChangesUntilUs() < began {
				s.Errorf("after restart %d: %v", i, p)
			}
		}
	})
}

// After a quorum recovery, a higher version would hide the copies of a schedule that was set later.
func TestReleasingTheLeaseOfARemovedScheduleKeepsItsVersion(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		runner := s.set(every(time.Hour))
		runner.Crash(0, rand.New(rand.NewPCG(1, 1)))
		time.Sleep(10 * time.Second)
		s.must(s.ScheduleBackups(s.Context(), nil))
		removed, _ := s.Backups()
		s.must(runner.Start())
		time.Sleep(90 * time.Second)
		if released, _ := s.Backups(); released.GetVersion() != removed.GetVersion() || removed.GetVersion() == 0 {
			s.Errorf("the status changed from %v to %v", removed, released)
		}
	})
}
