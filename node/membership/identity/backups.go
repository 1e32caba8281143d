package identity

import (
	"os"
	"path/filepath"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

const (
	backupJobFile  = "backup-schedule"
	backupJobMagic = "RFBS"
)

// SaveBackupJob keeps a copy of the backup schedule, for when the system shard is unavailable or lost.
func (d *Dir) SaveBackupJob(job *peerv1.BackupJob) error {
	return d.saveProto(backupJobFile, backupJobMagic, job)
}

// LoadBackupJob returns the copy, or nil without one.
func (d *Dir) LoadBackupJob() (*peerv1.BackupJob, error) {
	job := new(peerv1.BackupJob)
	if found, err := d.loadProto(backupJobFile, backupJobMagic, job); !found {
		return nil, err
	}
	return job, nil
}

// Enclosing returns the data directory, of any node, that is or contains an absolute path of this
// machine. The path need not exist, and may lead through symbolic links.
func Enclosing(path string) (dataDir string, found bool) {
	for ; ; path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			path = resolved
		}
		_, noStore := os.Stat(filepath.Join(path, storeDir))
		if id, err := os.Stat(filepath.Join(path, identityFile)); err == nil && noStore == nil && !id.IsDir() {
			return path, true
		}
		if path == filepath.Dir(path) {
			return "", false
		}
	}
}
