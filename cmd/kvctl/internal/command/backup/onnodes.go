package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// coordinatorTries is how many nodes are asked, because a refusal may be due to one node's lost mount.
	coordinatorTries = 3
	// coordinatorSilence allows for the check of the location, which precedes the first response.
	coordinatorSilence = time.Minute
	// firstStallWarning is how long a backup may read nothing before kvctl says so.
	firstStallWarning = time.Minute
	// spareCoordinators may be lost beyond the one for each node that a rolling restart costs.
	spareCoordinators = 2
)

var errCoordinatorSilent = kverr.New(kverr.Unavailable, "no response within %s", coordinatorSilence)

// request validates the flags here too, so that a secret in the location never leaves this machine.
func (f backupFlags) request(env *cmdenv.Env) (req *adminv1.CreateBackupRequest, err error) {
	if f.choosesKeys() {
		return nil, exit.Usagef("the nodes encrypt for their RINGFORT_BACKUP_TO_KEY, or else like the newest backup or for the cluster's keys",
			"--on-nodes cannot be combined with --to-key or --no-encryption")
	}
	if f.newLocation {
		return nil, exit.Usagef("", "--on-nodes cannot be combined with --new-location, which concerns the directories of this machine")
	}
	if err := backup.CheckScheduleLocation(f.to); err != nil {
		return nil, exit.Usagef("", "with --on-nodes, %w", err)
	}
	req = &adminv1.CreateBackupRequest{
		Location: f.to, RatePerNode: f.defaultRate, AllowReplaced: f.allowReplaced, WaitUs: env.TimeoutOr(backups.SnapshotWait).Microseconds(),
	}
	req.Rate, err = backups.ParseRate(f.rate)
	return req, err
}

func createOnNodes(ctx context.Context, env *cmdenv.Env, flags backupFlags) error {
	req, err := flags.request(env)
	if err != nil {
		return err
	}
	bar := env.Out.NewBar("reading", -1, true)
	began := time.Now()
	call := &backupCall{env: env, req: req, progress: bar.Add}
	err = call.run(ctx)
	bar.Finish()
	if err != nil {
		return call.explain(ctx, err)
	}
	made := call.made
	line := backupLine{
		ID: made.GetId(), Time: time.UnixMicro(made.GetUnixUs()).UTC(), Cluster: made.GetClusterId(), Records: made.GetRecords(), Bytes: made.GetBytes(),
		EphemeralKeys: made.GetEphemeralKeys(), Access: made.GetAccess(),
	}
	if made.GetToKey() == "" {
		env.Out.Note("the backup is not encrypted, because the nodes have no RINGFORT_BACKUP_TO_KEY")
	} else {
		line.ToKeys = strings.Split(made.GetToKey(), ",")
	}
	return printCreated(env, line, made.GetWrittenBytes(), time.Since(began))
}

// backupCall has one node coordinate a backup.
type backupCall struct {
	env      *cmdenv.Env
	req      *adminv1.CreateBackupRequest
	progress func(int)

	nodes   int   // of the cluster
	refusal error // of the first node that has not accepted the request
	started bool  // a node has accepted the request
	stalls  stallWatch
	made    *adminv1.CreatedBackup
}

// run sends the request again whenever its coordinator is lost. The next one reuses the packs.
func (c *backupCall) run(ctx context.Context) error {
	err := c.ask(ctx)
	for lost := 0; lostCoordinator(err) && ctx.Err() == nil && lost < c.nodes+spareCoordinators; lost++ {
		c.env.Out.Note("lost the node that coordinates the backup, so another one continues from a new snapshot: %v", err)
		err = c.askPatiently(ctx)
	}
	return err
}

func lostCoordinator(err error) bool {
	return errors.Is(err, kverr.OutcomeUnknown) || errors.Is(err, kverr.Closed) || errors.Is(err, errCoordinatorSilent)
}

// askPatiently is ask for a cluster whose only endpoint, or only node, may be restarting.
func (c *backupCall) askPatiently(ctx context.Context) error {
	for began := time.Now(); ; {
		if clock.Sleep(ctx, time.Second) != nil {
			return context.Cause(ctx)
		}
		err := c.ask(ctx)
		passes := writing.IsOutage(err) || errors.Is(err, kverr.Conflict) // the lost call may not have ended yet
		if c.started || !passes || time.Since(began) > c.env.TimeoutOr(backups.SnapshotWait) {
			return err
		}
	}
}

// ask returns the error of the node that has accepted the request, or else the first one.
func (c *backupCall) ask(ctx context.Context) error {
	c.started, c.refusal = false, nil
	status, err := c.env.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	c.nodes = len(status.Nodes)
	tries := 0
	for _, node := range status.Nodes {
		if !node.Reachable || tries == coordinatorTries {
			continue
		}
		tries++
		err := c.env.Cluster.Node(node.Address, wire.MaybeSent)(ctx, c.follow)
		anotherMayAccept := !admin.Reached(err) || errors.Is(err, kverr.Conflict)
		if c.started || !anotherMayAccept {
			return err
		}
		c.refusal = cmp.Or(c.refusal, err)
	}
	return cmp.Or[error](c.refusal, kverr.New(kverr.Unavailable, "no node of a formed cluster is reachable: see kvctl cluster status"))
}

// follow sends the request, and shows the responses until the backup is complete.
func (c *backupCall) follow(ctx context.Context, conn admin.Conn) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(coordinatorSilence, func() { cancel(errCoordinatorSilent) })
	defer silence.Stop()
	stream, err := conn.CreateBackup(ctx, c.req)
	if err != nil {
		return err
	}
	for c.made == nil {
		resp, err := stream.Recv()
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		silence.Reset(coordinatorSilence)
		c.show(resp)
		c.started = true
		c.made = resp.GetBackup()
	}
	return nil
}

func (c *backupCall) show(resp *adminv1.CreateBackupResponse) {
	if !c.started && c.refusal != nil { // it may name the coordinator of a backup that this one has to wait for
		c.env.Out.Note("asked another node, because the first one did not accept the backup: %v", c.refusal)
	}
	c.progress(int(resp.GetReadBytes()))
	if note := resp.GetNote(); note != "" {
		c.env.Out.Note("%s", note)
	}
	if stalled, warn := c.stalls.observe(time.Now(), resp.GetReadBytes()); warn {
		c.env.Out.Note("warning: the backup has read no data for %s; it may be waiting for %s or for another backup",
			stalled.Round(time.Second), c.req.GetLocation())
	}
}

func (c *backupCall) explain(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("the backup was not finished, and repeating the command reuses its data: %w", context.Cause(ctx))
	case lostCoordinator(err):
		return &exit.Error{Code: exit.Unavailable, Err: fmt.Errorf("lost the node that coordinates the backup: %w", err),
			Hint: "repeat the command, which reuses the data already written; kvctl backup list shows whether the backup was finished"}
	case c.started && exit.Code(ctx, err) == exit.Unavailable:
		return &exit.Error{Code: exit.Unavailable, Err: fmt.Errorf("no backup was created: %w", err),
			Hint: "repeat the command, which reuses the data already written; kvctl cluster status shows whether a node has failed"}
	}
	return fmt.Errorf("no backup was created: %w", err)
}

// stallWatch notices that a backup reads nothing, which soon follows when its writes hang. The zero value is
// ready for use.
type stallWatch struct {
	lastRead  time.Time
	warnAfter time.Duration // doubles with each warning
}

// observe takes the bytes that were read since its last call. It returns for how long there have been none,
// and whether a warning is due.
func (w *stallWatch) observe(now time.Time, read int64) (stalled time.Duration, warn bool) {
	if read > 0 || w.lastRead.IsZero() {
		*w = stallWatch{lastRead: now, warnAfter: firstStallWarning}
	}
	stalled = now.Sub(w.lastRead)
	if stalled < w.warnAfter {
		return stalled, false
	}
	w.warnAfter *= 2
	return stalled, true
}
