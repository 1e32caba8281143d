package node

import (
	"time"

	"github.com/ringfort/ringfort/node/backupjob"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// newBackupJob returns this node's part in the backup schedule.
func (n *Node) newBackupJob() *backupjob.Job {
	return backupjob.New(backupjob.Options{
		Environment: n.deps.Backups, Self: n.self.ID, Map: n.maps.Map, Controller: n.controller, Disk: n.dir,
		Admin: adminService{n: n}, Pool: n.pool, Dial: n.security.Dialer(n.deps.Dial),
		Clock: n.deps.Clock, Random: n.deps.Random, Logger: n.log,
		Clocks: backupjob.Clocks{Live: portPeers{n}.live, Wall: n.wallClockOf, ShardTime: portPeers{n}.shardTime},
	})
}

// wallClockOf returns the clock of a peer in microseconds, or 0 if it does not answer.
func (n *Node) wallClockOf(node shardmap.NodeID, timeout time.Duration) uint64 {
	answer := make(chan uint64, 1)
	n.network.Confirm(node, nil, timeout, func(c transport.Confirmation, _ error) { answer <- c.WallMicros })
	select {
	case wall := <-answer:
		return wall
	case <-time.After(timeout):
		return 0
	}
}
