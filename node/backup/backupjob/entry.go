package backupjob

import (
	"context"
	"fmt"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// read returns the entry, on the leader of the system shard.
func (j *Job) read(ctx context.Context) (*peerv1.BackupJob, error) {
	system, err := j.o.Controller.Lead()
	if err != nil {
		return nil, err
	}
	stored, err := system.Get(ctx, registry.BackupJobKey())
	if err != nil {
		return nil, err
	}
	return registry.BackupJobOf(stored.Data, stored.Version)
}

// change replaces the entry with the result of edit, and returns it or a newer one.
func (j *Job) change(ctx context.Context, edit func(was *peerv1.BackupJob) (*peerv1.BackupJob, error)) (*peerv1.BackupJob, error) {
	system, err := j.o.Controller.Lead()
	if err != nil {
		return nil, err
	}
	var was, next *peerv1.BackupJob
	err = system.Change(ctx, registry.BackupJobKey(), func(stored replica.Value) (_ []byte, err error) {
		if was, err = registry.BackupJobOf(stored.Data, stored.Version); err != nil {
			return nil, err
		}
		if next, err = edit(was); err != nil {
			return nil, err
		}
		return registry.BackupJobEntry(next).Value, nil
	})
	if err != nil {
		return nil, err
	}
	for _, event := range eventsOf(was, next, access.From(ctx).Name()) {
		j.o.Controller.RecordEvent(ctx, system, event)
	}
	if next, err = j.read(ctx); err != nil {
		return nil, kverr.New(kverr.OutcomeUnknown, "the backup schedule was stored, but could not be read back: %w", err)
	}
	return next, nil
}

// eventsOf describes a change. Routine backups and repeated failures have no events, because they
// would push all others out of the log.
func eventsOf(was, next *peerv1.BackupJob, user string) (events []*adminv1.Event) {
	if !sameSchedule(was, next) {
		event := &adminv1.Event{Kind: catalog.EventBackupScheduled, Detail: describe(next.GetSchedule())}
		if next.GetSchedule() == nil {
			event.Kind, event.Detail = catalog.EventBackupUnscheduled, describe(was.GetSchedule())
		}
		if user != "" {
			event.Detail += ", by " + user
		}
		return append(events, event)
	}
	if length := next.GetLease().GetLengthUs(); length != was.GetLease().GetLengthUs() {
		event := &adminv1.Event{Kind: catalog.EventRole, Detail: fmt.Sprintf("to a lease of %s", micros(length))}
		if length == 0 {
			event.Detail = "to no lease"
		}
		if user != "" {
			event.Detail += ", by " + user
		}
		events = append(events, event)
	}
	for _, task := range []string{taskBackup, taskChanges, taskPrune} {
		switch before, now := was.GetProgress().GetFailures()[task], next.GetProgress().GetFailures()[task]; {
		case before == "" && now != "":
			events = append(events, &adminv1.Event{Kind: catalog.EventBackupFailed, Node: was.GetRunner(), Detail: task + ": " + now})
		case before != "" && now == "":
			events = append(events, &adminv1.Event{Kind: catalog.EventBackupRecovered, Node: was.GetRunner(), Detail: task})
		}
	}
	return events
}

func describe(s *adminv1.BackupSchedule) string {
	parts := []string{fmt.Sprintf("to %s every %s", s.GetLocation(), micros(s.GetEveryUs()))}
	if s.GetKeepUs() > 0 {
		parts = append(parts, fmt.Sprintf("kept for %s", micros(s.GetKeepUs())))
	}
	if s.GetContinuous() {
		parts = append(parts, "continuous")
	}
	return strings.Join(parts, ", ")
}
