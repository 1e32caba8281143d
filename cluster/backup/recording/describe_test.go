package recording

import (
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
)

func TestSB5_ASegmentIsFinalOnlyDuringItsDemotion(t *testing.T) {
	reached := backup.SiteInfo{Epoch: 7, Final: true}
	for i, current := range []backup.SiteInfo{reached, {Epoch: 8}, {Epoch: 9, Final: true}} {
		f := follower{reachedSite: reached}
		f.o.Site = func() (backup.SiteInfo, *adminv1.AccessTable) { return current, nil }
		var s backup.Segment
		if err := f.describeSite(&s, backup.Recipients{}); err != nil || s.Site.Final != (i == 0) || s.Site.Epoch != reached.Epoch {
			t.Errorf("a cluster with %+v is described as %+v: %v", current, s.Site, err)
		}
	}
}
