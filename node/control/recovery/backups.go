package recovery

import peerv1 "github.com/ringfort/ringfort/api/peer/v1"

// backupJob returns the newest surviving copy of the backup schedule, or nil (BS6).
func (s *Survey) backupJob(out *Outcome) (newest *peerv1.BackupJob) {
	for _, inv := range s.Survivors {
		if inv.BackupJob.GetVersion() > newest.GetVersion() {
			newest = inv.BackupJob
		}
	}
	if newest != nil {
		out.warn("The backup schedule comes from the newest surviving copy. Check it with kvctl backup schedule show.")
	}
	return newest
}
