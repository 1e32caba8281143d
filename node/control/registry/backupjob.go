package registry

import peerv1 "github.com/ringfort/ringfort/api/peer/v1"

const backupJobKey = "backup-job"

// BackupJobKey is the key of the backup schedule.
func BackupJobKey() []byte { return []byte(backupJobKey) }

// BackupJobEntry stores the backup schedule. The map's epoch does not depend on it.
func BackupJobEntry(job *peerv1.BackupJob) Entry { return encode(backupJobKey, job) }

// BackupJobOf decodes the entry. Without a value, it returns a job of version 0.
func BackupJobOf(value []byte, version uint64) (job *peerv1.BackupJob, err error) {
	if job = new(peerv1.BackupJob); len(value) > 0 {
		err = decode(backupJobKey, value, job)
		job.Version = version
	}
	return job, err
}
