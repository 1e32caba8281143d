package restores

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
)

func TestSB5_OnlyTheNewestSegmentConfirmsADemotion(t *testing.T) {
	demoted := &backup.SiteInfo{Epoch: 7, Final: true}
	for name, site := range map[string]*backup.SiteInfo{
		"a manual recording":    nil,
		"a restarted recording": {},
		"an earlier demotion":   {Epoch: 3, Final: true},
	} {
		var a Advance
		segments := []*backup.Segment{{ID: "1", Site: demoted}, {ID: "2", Site: site}, {ID: "3", Site: demoted}}
		for _, n := range []int{1, 2, 2, 3, 3} { // each poll also returns the segments that it has passed
			err := new(Tail).acceptAll(&a, polled{segments: segments[:n]}, make([]error, n), time.Time{})
			if err != nil || a.To.Final() != (n != 2) || a.To.Manual != (n == 2 && site == nil) {
				t.Errorf("%s: after %d segments, the cursor is %+v: %v", name, n, a.To, err)
			}
		}
	}
}
