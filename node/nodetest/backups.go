package nodetest

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/shardmap"
)

// ScheduleBackups sets the backup schedule, or removes it if s is nil.
func (c *Cluster) ScheduleBackups(ctx context.Context, s *adminv1.BackupSchedule) (err error) {
	if err := c.AwaitLeaders(ctx); err != nil {
		return err
	}
	conn := c.Conn(c.Leader(shardmap.SystemShard).Index)
	defer func() { _ = conn.Close() }() // it fails only when closed already
	if s == nil {
		_, err = adminv1.NewBackupsClient(conn).RemoveBackupSchedule(ctx, &adminv1.RemoveBackupScheduleRequest{})
	} else {
		_, err = adminv1.NewBackupsClient(conn).SetBackupSchedule(ctx, &adminv1.SetBackupScheduleRequest{Schedule: s})
	}
	return wire.ErrorFromStatus(err, wire.MaybeSent)
}

// Backups returns what the running nodes know of the backup schedule, and its runner or nil.
func (c *Cluster) Backups() (status *adminv1.BackupStatus, runner *Server) {
	status = views.MergeBackups(c.Statuses()...)
	for _, s := range c.Servers {
		if string(s.Node().Self().ID) == status.GetRunner() {
			runner = s
		}
	}
	return status, runner
}

// Statuses returns the status of each running node.
func (c *Cluster) Statuses() []*adminv1.NodeStatusResponse {
	var answers []*adminv1.NodeStatusResponse
	for _, s := range c.Running() {
		conn := c.Conn(s.Index)
		answer, err := adminv1.NewAdminClient(conn).NodeStatus(c.tb.Context(), &adminv1.NodeStatusRequest{})
		if err = errors.Join(err, conn.Close()); err != nil {
			c.tb.Fatal(err)
		}
		answers = append(answers, answer)
	}
	return answers
}

// RequestBackup has the node behind a connection coordinate a backup, and returns that with its notes.
func RequestBackup(ctx context.Context, conn *grpc.ClientConn, req *adminv1.CreateBackupRequest) (_ *adminv1.CreatedBackup, notes []string, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := adminv1.NewNodeBackupsClient(conn).CreateBackup(ctx, req)
	for err == nil {
		var resp *adminv1.CreateBackupResponse
		resp, err = stream.Recv()
		if resp.GetNote() != "" {
			notes = append(notes, resp.GetNote())
		}
		if resp.GetBackup() != nil {
			return resp.GetBackup(), notes, nil
		}
	}
	return nil, notes, wire.ErrorFromStatus(err, wire.MaybeSent)
}
