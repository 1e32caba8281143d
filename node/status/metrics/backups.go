package metrics

import (
	"math"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func addBackups(b *catalog, from Sources) {
	s := section(b, "Backups",
		"Every node reports these while the cluster has a backup schedule. A disconnected node reports what it last knew.",
		func() []row[*adminv1.BackupStatus] {
			if f, started := from.Node(); started && f.Backups.GetSchedule() != nil {
				return []row[*adminv1.BackupStatus]{{value: f.Backups}}
			}
			return nil
		})
	s.gauge("ringfort_backup_age_seconds", "Age of the schedule's last restorable backup, or without one the time since its location was set.",
		"kvctl backup schedule show says why it rises.",
		func(s *adminv1.BackupStatus) float64 { return float64(s.GetAgeUs()) / 1e6 })
	s.gauge("ringfort_backup_max_age_seconds", "Age above which the last backup is overdue.",
		"It is twice the sum of the interval and the last backup's duration, plus a minute.",
		func(s *adminv1.BackupStatus) float64 { return float64(s.GetMaxAgeUs()) / 1e6 })
	s.gauge("ringfort_backup_changes_timestamp_seconds", "Unix time up to which changes are recorded; absent unless the schedule is continuous.",
		"It should advance every minute.",
		func(s *adminv1.BackupStatus) float64 {
			if !s.GetSchedule().GetContinuous() {
				return math.NaN()
			}
			return float64(s.GetProgress().GetChangesUntilUs()) / 1e6
		})
	s.gauge("ringfort_backup_schedule_lost", "1 if a repair of the system shard has lost the schedule that this node knows.",
		"No backups are made until you set it again.",
		func(s *adminv1.BackupStatus) float64 { return truth(s.GetLost()) })
	s.gauge("ringfort_backup_failing_tasks", "Tasks of the schedule whose last attempt failed: backing up, recording changes and pruning.",
		"kvctl backup schedule show prints the errors.",
		func(s *adminv1.BackupStatus) float64 { return float64(len(s.GetProgress().GetFailures())) })
	s.gauge("ringfort_backup_location_unusable", "1 if this node cannot use the backup location.",
		"The node cannot take over the schedule. Check its mounts and its environment.",
		func(s *adminv1.BackupStatus) float64 { return truth(len(s.GetUnusable()) > 0) })
}

// BackupRanges counts the slot ranges that a node has written for backups.
type BackupRanges struct{ Read, Written, Failed int64 }

func addBackupRanges(b *catalog, from Sources) {
	s := section(b, "Writing backups",
		"A node reports its part of the backups while the cluster has a schedule, or once it has worked for a requested backup.",
		func() []row[BackupRanges] {
			if f, started := from.Node(); started && (f.Backups.GetSchedule() != nil || f.BackupRanges != BackupRanges{}) {
				return []row[BackupRanges]{{value: f.BackupRanges}}
			}
			return nil
		})
	s.counter("ringfort_backup_read_bytes_total", "Bytes of keys and values that this node has read to write them to a backup.",
		"Its rate is this node's part of the backup's speed.",
		func(r BackupRanges) float64 { return float64(r.Read) })
	s.counter("ringfort_backup_written_bytes_total", "Bytes of new packs that this node has written to backup locations.",
		"It rises when a slot range is complete.",
		func(r BackupRanges) float64 { return float64(r.Written) })
	s.counter("ringfort_backup_failed_ranges_total", "Slot ranges that this node could not write, and has left to other nodes.",
		"The log of the coordinating node has the errors.",
		func(r BackupRanges) float64 { return float64(r.Failed) })
}
