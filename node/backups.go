package node

import "github.com/ringfort/ringfort/node/backupjob"

// newBackupJob returns this node's part in the backup schedule.
func (n *Node) newBackupJob() *backupjob.Job {
	return backupjob.New(backupjob.Options{
		Environment: n.deps.Backups, Self: n.self.ID, Map: n.maps.Map, Controller: n.controller, Disk: n.dir,
		Admin: adminService{n: n}, Pool: n.pool, Dial: n.security.Dialer(n.deps.Dial),
		Clock: n.deps.Clock, Random: n.deps.Random, Logger: n.log,
	})
}
