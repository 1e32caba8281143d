package backup

import (
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestSB5_ASegmentIsFinalOnlyDuringItsDemotion(t *testing.T) {
	reached := SiteInfo{Epoch: 7, Final: true}
	for i, current := range []SiteInfo{reached, {Epoch: 8}, {Epoch: 9, Final: true}} {
		f := follower{reachedSite: reached}
		f.o.Site = func() (SiteInfo, *adminv1.AccessTable) { return current, nil }
		var s Segment
		if err := f.describeSite(&s, recipients{}); err != nil || s.Site.Final != (i == 0) || s.Site.Epoch != reached.Epoch {
			t.Errorf("a cluster with %+v is described as %+v: %v", current, s.Site, err)
		}
	}
}
