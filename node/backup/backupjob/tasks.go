package backupjob

import (
	"context"
	"fmt"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects the nodes that write their parts of a backup with its coordinator (docs/design/backups.md).

// taskOperationTimeout is shorter than operationTimeout, because another node can take the task.
const taskOperationTimeout = 5 * time.Minute

var errTaskOperationTimeout = fmt.Errorf("the location did not respond within %s", taskOperationTimeout)

func (j *Job) newWorker() *writing.Worker {
	pacer := j.o.Budget.NewPacer(bulk.Backup, 1)
	rest := func(ctx context.Context, worked time.Duration) {
		if !j.o.Urgent() {
			pacer.Rest(ctx, worked)
		}
	}
	return writing.NewWorker(writing.WorkerOptions{Open: j.openForTask, Read: j.readForTask, Rest: rest, Clock: j.o.Clock})
}

// WorkerTotals counts what this node has written for backups.
func (j *Job) WorkerTotals() writing.WorkerTotals { return j.worker.Totals() }

// TaskService returns the service for the coordinators of backups.
func (j *Job) TaskService() peerv1.BackupTasksServer { return taskService{worker: j.worker} }

type taskService struct {
	peerv1.UnimplementedBackupTasksServer
	worker *writing.Worker
}

// RunBackupTask implements peerv1.BackupTasksServer.
func (s taskService) RunBackupTask(stream peerv1.BackupTasks_RunBackupTaskServer) error {
	return s.worker.Serve(stream)
}

// openForTask returns the location, which is usable only as long as the coordinator's lease lasts (BS1)
// and the backup's marker is there (BS11).
func (j *Job) openForTask(ctx context.Context, task *peerv1.BackupTask, permit func(context.Context) error) (locations.Storage, error) {
	if err := j.checkCluster(task.GetClusterId()); err != nil {
		return nil, err
	}
	if err := backup.CheckScheduleLocation(task.GetLocation()); err != nil {
		return nil, err
	}
	if !writing.IsWriterMarker(task.GetMarker()) {
		return nil, kverr.New(kverr.Invalid, "%q is not the marker of a backup", task.GetMarker())
	}
	to, err := j.o.Location(task.GetLocation())
	if err != nil {
		return nil, err
	}
	fenced := guarded{to, func(ctx context.Context, operation func(context.Context) error) error {
		if err := permit(ctx); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeoutCause(ctx, taskOperationTimeout, errTaskOperationTimeout)
		defer cancel()
		return operation(ctx)
	}}
	ctx, cancel := beforeBackup(ctx, task.GetLocation())
	defer cancel()
	if err := checkMarker(ctx, fenced, task.GetMarker()); err != nil {
		return nil, err
	}
	return backup.MarkedForWriter(fenced, isBucket(task.GetLocation()), markerCheck(fenced, task.GetMarker())), nil
}

// requireMarker returns a storage that can be changed only while it has a marker.
func requireMarker(in locations.Storage, location, marker string) locations.Storage {
	return backup.Marked(in, isBucket(location), markerCheck(in, marker))
}

func markerCheck(in locations.Storage, marker string) func(context.Context) error {
	return func(ctx context.Context) error { return checkMarker(ctx, in, marker) }
}

func isBucket(location string) bool { return strings.HasPrefix(location, locations.S3Scheme) }

// readForTask reads this node's own snapshots without a connection.
func (j *Job) readForTask(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	if shardmap.NodeID(of.GetNodeId()) != j.o.Self {
		return j.cluster().Read(ctx, cut, of, after)
	}
	return j.o.Cuts.ReadCut(ctx, &adminv1.ReadCutRequest{Cut: cut, Shard: of.GetShard(), From: of.GetFrom(), To: of.GetTo(), After: after, Extended: true})
}

func (j *Job) connectToWriter(ctx context.Context, node string) (peerv1.BackupTasksClient, error) {
	conn, err := j.o.Pool.Conn(ctx, shardmap.NodeID(node))
	return peerv1.NewBackupTasksClient(conn), err
}

// unmarkForWriters also runs after an interruption.
func unmarkForWriters(ctx context.Context, in locations.Storage, marker string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	writing.UnmarkForWriters(ctx, in, marker)
}
