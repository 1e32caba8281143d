package views

import (
	"cmp"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// MergeStandby returns the newest status of the cluster's role, or nil.
func MergeStandby[A interface{ GetStandby() *adminv1.StandbyStatus }](answers ...A) (newest *adminv1.StandbyStatus) {
	for _, a := range answers {
		s := a.GetStandby()
		order := cmp.Or(cmp.Compare(s.GetSite().GetEpoch(), newest.GetSite().GetEpoch()),
			cmp.Compare(s.GetVersion(), newest.GetVersion()), cmp.Compare(s.GetLoadedSlots(), newest.GetLoadedSlots()))
		if order > 0 {
			newest = s
		}
	}
	return newest
}
