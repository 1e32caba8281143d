package backupjob

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has what the schedule keeps and records for standbys (docs/design/standby.md).

// MaxWatched bounds the result of WatchedLocations.
const MaxWatched = 3

// WatchedLocations returns where a standby of this cluster may be promoted, newest first.
func WatchedLocations(entry *peerv1.BackupJob) []string {
	all := entry.GetFormerLocations()
	if s := entry.GetSchedule(); s.GetContinuous() {
		all = slices.DeleteFunc(slices.Clone(all), func(former string) bool { return former == s.GetLocation() })
		all = slices.Insert(all, 0, s.GetLocation())
	}
	return all[:min(len(all), MaxWatched)]
}

// NoteRestore stores that a full restore begins or has ended. The node must lead the system shard.
func (j *Job) NoteRestore(ctx context.Context, mark string, done bool) error {
	if entry, err := j.read(ctx); err != nil || entry.GetVersion() == 0 {
		return err
	}
	j.clock.Sync(ctx)
	stored, err := j.change(ctx, func(was *peerv1.BackupJob) (*peerv1.BackupJob, error) {
		next := proto.CloneOf(was)
		if next.GetSchedule() == nil {
			next.RemovedVersion = rank(was)
		}
		switch last := next.LastRestore; {
		case done && last != nil && last.ToUs == 0:
			last.ToUs = j.now().UnixMicro()
		case done:
		case last != nil && (last.ToUs == 0 || was.GetSchedule().GetContinuous() && last.ToUs > was.GetProgress().GetChangesUntilUs()):
			last.Backup, last.ToUs = mark, 0 // the recording has yet to pass the earlier one
		default:
			next.LastRestore = &peerv1.RestorePeriod{Backup: mark, FromUs: j.now().UnixMicro()}
		}
		return next, nil
	})
	if err == nil {
		callAll(ctx, j, j.o.Map().Nodes(), callTimeout, peerv1.BackupJobsClient.SaveBackupJob, stored)
	}
	return err
}

func (j *Job) replaced() bool { return j.o.Site().Role == shardmap.Replaced }

// site implements backup.SiteFunc.
func (r *runner) site() (backup.SiteInfo, *adminv1.AccessTable) {
	m, site, access, current := r.o.Map(), r.o.Site(), r.o.Access(), r.Held()
	info := backup.SiteInfo{
		Epoch: site.Epoch, Final: site.Role == shardmap.Demoted, Successor: site.Successor, Settings: m.Settings(),
		Competes:     true,
		Acknowledges: true,
		Lease:        backup.Lease{Length: micros(current.GetLease().GetLengthUs()), Revision: current.GetLease().GetRevision()},
		Ended:        current.GetMarker() != r.entry.GetMarker() || !current.GetSchedule().GetContinuous(),
	}
	if last := current.GetLastRestore(); last != nil {
		info.Restore = &backup.RestorePeriod{Backup: last.Backup, From: time.UnixMicro(last.FromUs).UTC()}
		if last.ToUs != 0 {
			info.Restore.To = time.UnixMicro(last.ToUs).UTC()
		}
	}
	if access != nil {
		info.AccessVersion = access.GetVersion() + 1 // the empty table of a new cluster has version 0
	}
	return info, access.GetTable()
}

// noteSite lets a planned switch know that its role is recorded.
func (r *runner) noteSite(s *backup.Segment) {
	if p, _ := r.report(); s.Site != nil && s.Site.Epoch > p.GetSiteEpoch() {
		r.update(func(p *adminv1.BackupProgress) { p.SiteEpoch = s.Site.Epoch })
	}
}
