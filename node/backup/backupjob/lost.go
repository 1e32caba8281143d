package backupjob

import (
	"cmp"
	"context"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

// loss records that the system shard lacks the schedule of which this node has a copy.
type loss struct {
	held          *peerv1.BackupJob
	leaderVersion uint64
}

// rank orders copies of the entry. Releasing the lease of a removed schedule does not count, because
// after a quorum recovery that would look like the removal of a later schedule.
func rank(entry *peerv1.BackupJob) uint64 {
	return cmp.Or(entry.GetRemovedVersion(), entry.GetVersion())
}

// Refresh updates the node's copy without waiting for the next poll. The node must lead the system shard.
func (j *Job) Refresh(ctx context.Context) {
	held := j.Held()
	entry, err := j.read(ctx)
	if err != nil {
		j.o.Logger.Warn("could not read the backup schedule from the system shard", "error", err)
		return
	}
	j.adopt(held, entry)
}

// adopt takes the entry of the system shard's leader, which was read while the node's copy was held.
// The leader is right even if its version is lower, as it can be after a quorum recovery. If that has
// cost the schedule, the copy stays and is reported as lost, until somebody sets or removes the schedule.
func (j *Job) adopt(held, entry *peerv1.BackupJob) {
	missing := held.GetSchedule() != nil && entry.GetSchedule() == nil && rank(entry) < rank(held)
	known := j.lossOf(held)
	switch {
	case missing && known == nil:
		j.lost.Store(&loss{held, rank(entry)})
		j.o.Logger.Error("a repair of the system shard has lost the backup schedule: run kvctl backup schedule set",
			"location", held.GetSchedule().GetLocation())
	case missing && known.leaderVersion == rank(entry):
	case entry.GetVersion() != 0:
		j.replace(held, entry)
	}
}

// lossOf returns nil unless the schedule of a copy is known to be lost.
func (j *Job) lossOf(held *peerv1.BackupJob) *loss {
	if l := j.lost.Load(); l != nil && l.held == held {
		return l
	}
	return nil
}
