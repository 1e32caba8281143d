package backupjob

import (
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
)

const (
	// Pruning reads every manifest, so it runs only prunesPerPeriod times per retention period, but
	// at least daily.
	prunesPerPeriod = 24
	// After a failure, pruning waits pruneBackoff times as long as the attempt took.
	pruneBackoff = 10
)

// pruneWhenDue looks for expired backups after each attempt to create one. It has its own goroutine, so
// that it delays no backup.
func (r *runner) pruneWhenDue(ctx context.Context) {
	keep := micros(r.entry.GetSchedule().GetKeepUs())
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.pruning:
		}
		if p, _ := r.report(); r.since(p.GetPrunedUs()) < min(keep/prunesPerPeriod, 24*time.Hour) {
			continue
		}
		began := r.o.Clock.Mono()
		err := r.prune(ctx, keep)
		r.conclude(ctx, taskPrune, err)
		if err != nil {
			pause(ctx, pruneBackoff*(r.o.Clock.Mono()-began), nil)
		}
	}
}

func (r *runner) prune(ctx context.Context, keep time.Duration) error {
	to, err := r.open(ctx)
	if err != nil {
		return err
	}
	if p, _ := r.report(); p.GetFailures()[taskBackup] != "" {
		if err := backup.StampTime(ctx, to); err != nil {
			r.o.Logger.Warn("the time of the backup location is unknown, so retention counts from the last backup", "error", summary(err))
		}
	}
	removed, err := backup.Expire(ctx, to, r.o.Map().ClusterID(), keep, r.now(), r.entry.GetSchedule().GetContinuous())
	if err != nil {
		return err
	}
	r.o.Logger.Info("pruned the scheduled backups", "removed", removed)
	r.update(func(p *adminv1.BackupProgress) { p.PrunedUs = r.now().UnixMicro() })
	return nil
}

// pruneIfKeepChanged makes pruning due in next if its progress stems from another retention period.
func pruneIfKeepChanged(was, next *peerv1.BackupJob) {
	if was.GetSchedule().GetKeepUs() != next.GetSchedule().GetKeepUs() {
		next.Progress.PrunedUs = 0
	}
}
