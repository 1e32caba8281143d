package cuts

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/node/restoresteps"
	"github.com/ringfort/ringfort/raftstore/replica"
)

// MarkRestore implements adminv1.AdminServer. Everybody sees the mark in the cluster's status, so that a
// restore that was cut short does not pass for a whole one.
func (c *Coordinator) MarkRestore(ctx context.Context, req *adminv1.MarkRestoreRequest) (*adminv1.MarkRestoreResponse, error) {
	system, err := c.Lead()
	if err != nil {
		return nil, err
	}
	if err := feature.Restore.Require(c.Map().Level()); err != nil {
		return nil, err
	}
	backup := req.GetBackup()
	if backup == "" || len(backup) > 100 {
		return nil, kverr.New(kverr.Invalid, "%q is not a backup id", backup)
	}
	err = system.Change(ctx, registry.RestoringKey(), func(was replica.Value) ([]byte, error) {
		if err := restoresteps.RefuseIfShared(ctx, system, was.Version); err != nil {
			return nil, err
		}
		switch now := string(was.Data); {
		case now != "" && now != backup:
			return nil, kverr.New(kverr.Conflict, "the cluster has an unfinished restore of backup %s: complete it, or run kvctl backup abandon-restore", now)
		case req.GetDone():
			return registry.RestoringEntry("").Value, c.NoteRestore(ctx, backup, true)
		}
		return registry.RestoringEntry(backup).Value, nil
	})
	if err == nil && !req.GetDone() { // the mark outlasts the note at both ends, so a retry completes either
		err = c.NoteRestore(ctx, backup, false)
	}
	if err != nil {
		return nil, err
	}
	// The next command reads the mark from the status, which comes from the published map.
	if err := system.Publish(ctx); err != nil {
		return nil, err
	}
	c.Logger.Info("restoring a backup", "backup", backup, "done", req.GetDone())
	return &adminv1.MarkRestoreResponse{}, nil
}
