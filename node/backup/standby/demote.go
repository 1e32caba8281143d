package standby

import (
	"cmp"
	"context"
	"errors"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/jobs/deletejob"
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
			return cmp.Or(t.cancelDemotion(ctx, req.Force), t.checkLeaseHolds(ctx))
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
		if t.o.Map().Restoring() != "" {
			return conflict("the cluster was not demoted, because it has an unfinished restore: complete it, or run kvctl backup abandon-restore")
		}
		if err := t.checkNoDeleteJob(ctx); err != nil {
			return err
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

// checkNoDeleteJob keeps a switch from leaving a range half deleted, because the standby continues no job.
func (t *task) checkNoDeleteJob(ctx context.Context) error {
	id, err := deletejob.FindRunning(ctx, t.system)
	if id != "" {
		return conflict("the cluster was not demoted, because a range delete is running: run kvctl job wait %s or kvctl job cancel %[1]s", id)
	}
	return err
}

// settleRole completes a change of role.
func (t *task) settleRole(ctx context.Context) (err error) {
	switch found := t.o.Guard.Site(); {
	case found.Epoch == t.site.Epoch && found.Successor != t.site.Successor:
		err = t.yield(ctx, found.Successor)
	case t.site.Role == shardmap.Resuming && t.roleIsRecorded():
		err = t.finishCancellation(ctx, time.Now(), false)
	}
	return errors.Join(err, t.seal(ctx), t.reconcile(ctx))
}

func (t *task) yield(ctx context.Context, successor string) error {
	t.o.Logger.Warn("this cluster has been replaced by its standby, and now refuses clients", "successor", successor)
	t.site.Successor = successor
	return t.setRole(ctx, shardmap.Replaced)
}

// seal closes the shards of a demoting cluster, waits for their transactions, and saves their results.
func (t *task) seal(ctx context.Context) error {
	if t.site.Role != shardmap.Demoting {
		return nil
	}
	if err := t.shards.switchAll(ctx, state.SiteSwitch{Mode: state.Sealed, Epoch: t.site.Epoch}); err != nil {
		return err
	}
	if err := t.saveResults(ctx); err != nil {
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

func (t *task) roleIsRecorded() bool {
	return t.o.Backups.Held().GetProgress().GetSiteEpoch() >= t.site.Epoch
}

// trustTime exceeds the time for which a standby trusts a demotion that is no longer recorded.
func (t *task) trustTime() time.Duration {
	every := cmp.Or(time.Duration(t.o.Backups.Held().GetSchedule().GetChangesEveryUs())*time.Microsecond, time.Minute)
	return maxLag(every) + answerTime
}

func (t *task) awaitRecording(ctx context.Context) error {
	for until := time.Now().Add(t.trustTime()); time.Now().Before(until); {
		if _, err := t.o.Controller.Lead(); err != nil {
			return err
		}
		if t.o.Backups.Refresh(ctx); t.roleIsRecorded() {
			return nil
		}
		flush, cancel := context.WithTimeout(ctx, time.Second)
		_ = t.o.Backups.Flush(flush) // it only shortens the wait
		cancel()
		if err := clock.Sleep(ctx, pollEvery/5); err != nil {
			return err
		}
	}
	return errNotRecorded
}
