package standby

import (
	"cmp"
	"context"
	"errors"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

var errNotRecorded = kverr.New(kverr.Unavailable, "the cluster refuses clients, but its recording does not advance: "+
	"see kvctl backup schedule show and retry, or make sure that no standby is promoted and run kvctl standby demote --cancel --force")

// Demote implements adminv1.StandbyServer.
func (j *Job) Demote(ctx context.Context, req *adminv1.DemoteRequest) (*adminv1.StandbyStatus, error) {
	return j.call(ctx, func(t *task) error {
		j.o.Backups.Refresh(ctx) // after a restart, the node's copy has old progress
		switch {
		case t.site.Role == shardmap.Standby:
			return conflict("this cluster is a standby: run the command on its primary")
		case req.Cancel:
			return t.cancelDemotion(ctx, req.Force)
		}
		return t.demote(ctx)
	})
}

func (t *task) demote(ctx context.Context) error {
	switch t.site.Role {
	case shardmap.Replaced:
		return conflict("cluster %s has already replaced this one", t.site.Successor)
	case shardmap.Primary, shardmap.Resuming:
		progress := t.o.Backups.Held().GetProgress()
		if failure := progress.GetFailures()["changes"]; failure != "" {
			return conflict("the cluster was not demoted, because the recording of its changes is failing: %s", failure)
		}
		if !t.records() || progress.GetChangesUntilUs() == 0 {
			return conflict("the cluster was not demoted, because no continuous schedule is recording its changes: see kvctl backup schedule show")
		}
		if err := t.setRole(ctx, shardmap.Demoting); err != nil {
			return err
		}
	}
	if err := t.seal(ctx); err != nil {
		return err
	}
	return t.awaitRecording(ctx)
}

// settleRole completes a change of role, or looks for a successor.
func (t *task) settleRole(ctx context.Context) (err error) {
	if t.site.Role != shardmap.Replaced && t.records() {
		recorded := t.roleIsRecorded() // before the look (SB5)
		err = t.lookForSuccessor(ctx)
		if err == nil && t.site.Role == shardmap.Resuming && recorded {
			return t.resume(ctx)
		}
	}
	return errors.Join(err, t.seal(ctx), t.reconcile(ctx))
}

// seal closes the shards of a demoting cluster, and waits for their transactions.
func (t *task) seal(ctx context.Context) error {
	if t.site.Role != shardmap.Demoting {
		return nil
	}
	if err := t.shards.switchAll(ctx, state.SiteSwitch{Mode: state.Sealed, Epoch: t.site.Epoch}); err != nil {
		return err
	}
	return t.setRole(ctx, shardmap.Demoted)
}

// reconcile gives all shards the mode of a lasting role. It repeats that for each map, because a repair
// can bring back a replica that has missed a switch.
func (t *task) reconcile(ctx context.Context) error {
	mode, lasting := map[shardmap.SiteRole]state.SiteMode{shardmap.Primary: state.Serving, shardmap.Replaced: state.Sealed}[t.site.Role]
	epoch := t.o.Map().Epoch()
	if !lasting || t.site.Epoch == 0 || t.reconciled == epoch {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, idleEvery) // a lost shard must not delay the next look
	defer cancel()
	err := t.shards.switchAll(ctx, state.SiteSwitch{Mode: mode, Epoch: t.site.Epoch})
	if err == nil {
		t.reconciled = epoch
	}
	return err
}

func (t *task) successor(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	location, err := t.o.Backups.Location(ctx)
	if err != nil {
		return "", err
	}
	return backup.Successor(ctx, location, t.o.Map().ClusterID())
}

func (t *task) lookForSuccessor(ctx context.Context) (err error) {
	if t.site.Successor, err = t.successor(ctx); t.site.Successor == "" {
		return err
	}
	t.o.Logger.Warn("this cluster has been replaced by its standby, and now refuses clients", "successor", t.site.Successor)
	return t.setRole(ctx, shardmap.Replaced)
}

func (t *task) roleIsRecorded() bool {
	return t.o.Backups.Held().GetProgress().GetSiteEpoch() >= t.site.Epoch
}

func (t *task) awaitRecording(ctx context.Context) error {
	every := cmp.Or(time.Duration(t.o.Backups.Held().GetSchedule().GetChangesEveryUs())*time.Microsecond, time.Minute)
	for until := time.Now().Add(maxLag(every) + silence); time.Now().Before(until); {
		if _, err := t.o.Controller.Lead(); err != nil {
			return err
		}
		if t.o.Backups.Refresh(ctx); t.roleIsRecorded() {
			return nil
		}
		if err := clock.Sleep(ctx, pollEvery/5); err != nil {
			return err
		}
	}
	return errNotRecorded
}

func (t *task) cancelDemotion(ctx context.Context, force bool) error {
	if t.site.Role == shardmap.Primary {
		return nil
	}
	if t.site.Role == shardmap.Replaced && !force {
		return t.errReplaced(t.site.Successor)
	}
	if successor, _ := t.successor(ctx); successor != "" { // without force, a second look must succeed
		return t.errReplaced(successor)
	}
	t.site.Successor = ""
	if err := t.setRole(ctx, shardmap.Resuming); err != nil {
		return err
	}
	// After the whole wait, no standby trusts the demotion any longer.
	if err := t.awaitRecording(ctx); err != nil && (!force || !errors.Is(err, errNotRecorded)) {
		return err
	}
	if err := t.lookForSuccessor(ctx); err != nil && !force {
		return err
	}
	if t.site.Successor != "" { // also if the role could not be stored
		return t.errReplaced(t.site.Successor)
	}
	return t.resume(ctx)
}

func (t *task) errReplaced(successor string) error {
	return conflict("cluster %s has replaced this one; to give up that cluster and its writes, stop it, delete %s from the backup location, and add --force",
		successor, backup.NoticeName(t.o.Map().ClusterID()))
}

func (t *task) resume(ctx context.Context) error {
	if err := t.shards.switchAll(ctx, state.SiteSwitch{Mode: state.Serving, Epoch: t.site.Epoch}); err != nil {
		return err
	}
	return t.setRole(ctx, shardmap.Primary)
}
