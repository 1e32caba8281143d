package backupjob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// AdminService returns the service for operators.
func (j *Job) AdminService() adminv1.BackupsServer { return adminService{j: j} }

type adminService struct {
	adminv1.UnimplementedBackupsServer
	j *Job
}

// SetBackupSchedule implements adminv1.BackupsServer.
func (s adminService) SetBackupSchedule(ctx context.Context, req *adminv1.SetBackupScheduleRequest) (*adminv1.SetBackupScheduleResponse, error) {
	if err := backup.CheckSchedule(req.GetSchedule()); err != nil {
		return nil, err
	}
	current, err := s.j.read(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.checkForStandby(ctx, req.GetSchedule()); err != nil {
		return nil, err
	}
	next := &peerv1.BackupJob{Schedule: req.GetSchedule(), Encrypted: s.j.o.ToKey != ""}
	if err := keepLease(current, next); err != nil { // before a marker is left in the new location
		return nil, err
	}
	if next.Marker, err = s.mark(ctx, next.Schedule.GetLocation(), current); err != nil {
		return nil, refusal(next, []string{s.j.name()}, summary(err))
	}
	unchecked, err := s.checkNodes(ctx, next)
	if err != nil {
		if next.Marker != current.GetMarker() {
			s.unmark(ctx, next)
		}
		return nil, err
	}
	_, err = s.publish(ctx, next, false)
	return &adminv1.SetBackupScheduleResponse{Unchecked: unchecked, Encrypted: next.Encrypted || s.j.storedKeys() != ""}, err
}

// checkForStandby refuses a schedule on a cluster that is not a primary, and frequent segments that
// would outgrow a listing or be of no use to a standby.
func (s adminService) checkForStandby(ctx context.Context, schedule *adminv1.BackupSchedule) error {
	m := s.j.o.Map()
	if role := m.Site().Role; role != shardmap.Primary {
		return kverr.New(kverr.Conflict, "only a primary can set a backup schedule, and the role of this cluster is %s: see kvctl standby status", role)
	}
	if schedule.GetChangesEveryUs() == 0 {
		return nil
	}
	segments := (schedule.GetKeepUs() + schedule.GetEveryUs()) / schedule.GetChangesEveryUs()
	if limit := int64(max(minListed, s.j.o.maxListed)) * 3 / 4; segments > limit { // backups need the rest
		return kverr.New(kverr.Invalid, "the location would hold %d change files, but the memory of this node allows %d: lower --keep or raise --changes-every", segments, limit)
	}
	if s.sharesLocation(ctx, schedule.GetLocation()) {
		return kverr.New(kverr.Conflict, "no standby could follow %s, because it has the backups of another cluster: choose a new location", schedule.GetLocation())
	}
	return nil
}

// sharesLocation is false for an unusable location, which the later checks report.
func (s adminService) sharesLocation(ctx context.Context, location string) bool {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	from, err := s.j.o.Location(location)
	if err != nil {
		return false
	}
	newest, err := backup.Find(ctx, from, "")
	_, several := errors.AsType[*backup.SeveralError](err)
	return several || err == nil && newest.ClusterID != s.j.o.Map().ClusterID()
}

// RemoveBackupSchedule implements adminv1.BackupsServer. The entry stays, so that it outranks the
// copy of a node that was down.
func (s adminService) RemoveBackupSchedule(ctx context.Context, req *adminv1.RemoveBackupScheduleRequest) (*adminv1.RemoveBackupScheduleResponse, error) {
	if _, err := s.j.read(ctx); err != nil {
		return nil, err
	}
	next := new(peerv1.BackupJob)
	replaced, err := s.publish(ctx, next, req.GetForget())
	return &adminv1.RemoveBackupScheduleResponse{Removed: replaced.GetSchedule(), WatchedLocations: WatchedLocations(next)}, err
}

// publish stores a schedule and tells all nodes. The lease stays with its holder, which may still be
// working for the previous schedule (BS1).
func (s adminService) publish(ctx context.Context, next *peerv1.BackupJob, forget bool) (replaced *peerv1.BackupJob, err error) {
	s.j.clock.Sync(ctx)
	stored, err := s.j.change(ctx, func(was *peerv1.BackupJob) (*peerv1.BackupJob, error) {
		replaced, next.Runner, next.Cut = was, was.GetRunner(), was.GetCut()
		if next.Progress = proto.CloneOf(was.GetProgress()); next.Marker != was.GetMarker() || next.Progress == nil {
			next.Progress = &adminv1.BackupProgress{SinceUs: s.j.now().UnixMicro()}
		}
		next.LastRestore = was.GetLastRestore()
		if !forget {
			next.FormerLocations = WatchedLocations(was)
		}
		pruneIfKeepChanged(was, next)
		return next, keepLease(was, next)
	})
	if err != nil {
		return nil, err
	}
	callAll(ctx, s.j, s.j.o.Map().Nodes(), callTimeout, peerv1.BackupJobsClient.SaveBackupJob, stored)
	if replaced.GetSchedule() != nil && replaced.GetMarker() != next.Marker {
		if replaced.GetSchedule().GetContinuous() && replaced.GetRunner() != "" {
			s.awaitRunner(ctx, stored)
		}
		s.unmark(ctx, replaced)
	}
	return replaced, nil
}

// awaitRunner gives the runner of a replaced schedule time to save its last changes, for which it needs
// the marker. It rewrites the entry when it has stopped.
func (s adminService) awaitRunner(ctx context.Context, stored *peerv1.BackupJob) {
	ctx, cancel := context.WithTimeout(ctx, flushTime)
	defer cancel()
	for ctx.Err() == nil {
		if entry, err := s.j.read(ctx); err == nil && entry.GetVersion() != stored.GetVersion() {
			return
		}
		pause(ctx, flushTime/40, nil)
	}
}

// mark returns the name of a marker in the location. It keeps the current one if it is there, so that
// repeating a command interrupts no backup.
func (s adminService) mark(ctx context.Context, location string, current *peerv1.BackupJob) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, checkTimeout, errNoResponse)
	defer cancel()
	to, err := s.j.o.Location(location)
	if err != nil {
		return "", err
	}
	if location == current.GetSchedule().GetLocation() {
		if _, err := to.Get(ctx, current.GetMarker()); !errors.Is(err, fs.ErrNotExist) {
			return current.GetMarker(), err
		}
	}
	if err := backup.CheckNotSource(ctx, to, s.j.o.Map().Site().Source); err != nil {
		return "", err
	}
	var id [16]byte
	if _, err := io.ReadFull(s.j.o.Random, id[:]); err != nil {
		return "", err
	}
	name := fmt.Sprintf("%s%x", backup.MarkerPrefix, id)
	return name, to.Put(ctx, name, fmt.Appendf(nil, "Ringfort cluster %s backs up to this location only while this file exists.\n", s.j.o.Map().ClusterID()))
}

// unmark deletes a marker that is no longer needed. Leaving it does no harm.
func (s adminService) unmark(ctx context.Context, entry *peerv1.BackupJob) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if to, err := s.j.o.Location(entry.GetSchedule().GetLocation()); err == nil {
		_ = to.Delete(ctx, entry.GetMarker())
	}
}

// checkNodes fails if a node could not run the schedule, and returns the nodes that did not answer.
func (s adminService) checkNodes(ctx context.Context, entry *peerv1.BackupJob) (unchecked []string, _ error) {
	nodes := s.j.o.Map().Nodes()
	var refusing []string
	var reason string
	for i, answer := range callAll(ctx, s.j, nodes, checkTimeout+callTimeout, peerv1.BackupJobsClient.CheckBackupJob, entry) {
		switch {
		case answer == nil:
			unchecked = append(unchecked, nodes[i].Name)
		case answer.GetProblem() != "":
			refusing, reason = append(refusing, nodes[i].Name), answer.GetProblem()
		case answer.GetToKey() != s.j.o.ToKey:
			refusing, reason = append(refusing, nodes[i].Name), EnvToKey+" differs between the nodes: restart them with the same value"
		}
	}
	if len(refusing) > 0 {
		return nil, refusal(entry, refusing, reason)
	}
	return unchecked, ctx.Err()
}

func refusal(entry *peerv1.BackupJob, nodes []string, reason string) error {
	return kverr.New(kverr.Conflict, "the schedule was not changed, because %s cannot back up to %s: %s",
		strings.Join(nodes, ", "), entry.GetSchedule().GetLocation(), reason)
}
