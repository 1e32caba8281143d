package backupjob

import (
	"context"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file keeps the lease of the primary (docs/design/standby.md) in the schedule's entry, so that a node never has one
// without its location. It is unrelated to the lease of the runner.

// StoreLease replaces the previous revision of the primary's lease, for the schedule with a marker. Unless it
// turns the lease off, it succeeds only if all nodes have saved it. The node must lead the system shard.
func (j *Job) StoreLease(ctx context.Context, marker string, lease backup.Lease) error {
	stored, err := j.change(ctx, func(was *peerv1.BackupJob) (*peerv1.BackupJob, error) {
		if was.GetLease().GetRevision() != lease.Revision-1 || was.GetMarker() != marker || !was.GetSchedule().GetContinuous() {
			return nil, kverr.New(kverr.Conflict, "the backup schedule or the lease has changed meanwhile: see kvctl backup schedule show")
		}
		next := proto.CloneOf(was)
		next.Lease = &peerv1.PrimaryLease{LengthUs: lease.Length.Microseconds(), Revision: lease.Revision}
		return next, nil
	})
	if err != nil {
		return err
	}
	nodes := j.o.Map().Nodes()
	for i, saved := range callAll(ctx, j, nodes, callTimeout, peerv1.BackupJobsClient.SaveBackupJob, stored) {
		if lease.Length != 0 && saved.GetLease().GetRevision() != lease.Revision {
			return kverr.New(kverr.Unavailable, "node %s has not saved the lease", nodes[i].Name)
		}
	}
	return nil
}

// SaveBackupJob implements peerv1.BackupJobsServer.
func (s peerService) SaveBackupJob(_ context.Context, req *peerv1.BackupJobRequest) (*peerv1.BackupJob, error) {
	if err := s.admit(req); err != nil {
		return nil, err
	}
	s.j.offer(req.GetJob())
	return s.j.saveCopy()
}

// keepLease carries the lease over to the next schedule, which must be able to renew it.
func keepLease(was, next *peerv1.BackupJob) error {
	next.Lease = was.GetLease()
	renews := next.GetSchedule().GetContinuous() && next.GetSchedule().GetLocation() == was.GetSchedule().GetLocation()
	if next.Lease.GetLengthUs() == 0 || renews {
		return nil
	}
	return kverr.New(kverr.Conflict, "the schedule was not changed, because the primary's lease needs a continuous one in %s: run kvctl standby lease off first",
		was.GetSchedule().GetLocation())
}
