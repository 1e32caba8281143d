package views

import (
	"maps"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// MergeBackups returns the newest backup status among some answers, with all nodes that cannot use
// its location. It returns nil if no answer has one.
func MergeBackups[A interface{ GetBackups() *adminv1.BackupStatus }](answers ...A) (merged *adminv1.BackupStatus) {
	for _, a := range answers {
		if a.GetBackups().GetVersion() > merged.GetVersion() {
			merged = a.GetBackups()
		}
	}
	if merged == nil {
		return nil
	}
	merged = proto.CloneOf(merged)
	merged.Unusable = make(map[string]string)
	for _, a := range answers {
		if status := a.GetBackups(); status.GetSchedule().GetLocation() == merged.GetSchedule().GetLocation() {
			maps.Copy(merged.Unusable, status.GetUnusable())
			if check := status.GetRoleCheck(); !merged.GetRoleCheck().GetExpired() && check.GetExpired() {
				merged.RoleCheck = check // One node that refuses clients makes the cluster unhealthy.
			}
		}
	}
	return merged
}
