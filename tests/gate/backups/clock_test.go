package backups

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestBS9_TheClockOfTheRunnerDecidesNothing(t *testing.T) {
	for _, by := range []time.Duration{24 * time.Hour, -24 * time.Hour, 30 * time.Second, -30 * time.Second} {
		t.Run(by.String(), func(t *testing.T) {
			inSite(t, nodetest.Options{}, func(s *site) {
				schedule := every(10 * time.Second)
				schedule.Continuous = true
				runner := s.set(schedule)
				kv, err := client.Open(s.Context(), runner.Address(), client.WithDialer(s.Dial), client.WithClock(clock.NewVirtual()))
				s.must(err)
				defer kv.Close()
				s.skews.Set(runner.Index, by)
				rng, keys := rand.New(rand.NewPCG(uint64(by), 0)), []string{"key"}
				var moments []moment
				for i := range 20 {
					keys = append(keys, fmt.Sprintf("key%02d", i))
					_, err := kv.Put(s.Context(), keys[i+1], nil)
					s.must(err)
					moments = append(moments, moment{time.Now().Add(time.Duration(10+rng.IntN(1480)) * time.Millisecond), slices.Clone(keys)})
					time.Sleep(1500 * time.Millisecond)
				}
				if status, _ := s.Backups(); status.GetAgeUs() > schedule.EveryUs || time.Since(time.UnixMicro(status.GetProgress().GetChangesUntilUs())).Abs() > 15*time.Second {
					s.Errorf("the status at %d is %v", time.Now().UnixMicro(), status)
				}
				s.skews.Set(runner.Index, 0)
				time.Sleep(12 * time.Second)
				status, _ := s.Backups()
				s.set(nil)
				s.wantRestorable(moments...)
				if ids := s.ids(); len(ids) > 7 {
					s.Errorf("too many backups for 45 s: %v", ids)
				}
				_, err = backup.Prune(s.Context(), &s.shared, backup.Keep{Last: 1}, false)
				s.must(err)
				if ids, want := s.ids(), status.GetProgress().GetLast().GetId(); !slices.Equal(ids, []string{want}) {
					s.Errorf("prune has kept %v, want %s", ids, want)
				}
			})
		})
	}
}

func TestBS1_TheStatusNamesNoRunnerWhoseLeaseHasExpired(t *testing.T) {
	inSite(t, nodetest.Options{}, func(s *site) {
		runner := s.set(continuous())
		for _, node := range s.Servers {
			if node != runner {
				s.must(node.Stop())
			}
		}
		time.Sleep(20 * time.Second)
		if status, named := s.Backups(); named != nil {
			s.Errorf("got %v", status)
		}
	})
}
