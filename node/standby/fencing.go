package standby

import (
	"context"
	"errors"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/node/backupjob"
)

// This file is how a successor comes to know that the old primary is fenced, and accepts no more writes.

// primaryLease returns the primary's lease according to the newer of a decision and the recording.
func (p *progress) primaryLease(decided backup.Lease) time.Duration {
	if decided.Revision > p.Cursor.Site.Lease.Revision {
		return decided.Length
	}
	return p.Cursor.Site.Lease.Length
}

// reliesOnLease reports whether the promotion has to rule out two primaries (SB11).
func (p *promotion) reliesOnLease() bool {
	return !p.ignoreLease && !p.outcome.Rehearsal && p.primaryLease(p.seen.Lease) != 0
}

// checkLeaseEnds refuses a promotion after which the primary could keep renewing its lease.
func (p *promotion) checkLeaseEnds(reachable bool) error {
	var reason string
	switch {
	case !p.reliesOnLease():
		return nil
	case !reachable:
		reason = errUnreachable.Error()
	case !feature.PrimaryLease.EnabledAt(p.o.Map().Level()): // An older node would not wait.
		reason = "the upgrade of this cluster is unfinished"
	case p.Limitation != "":
		reason = p.Limitation
	case !p.Shared:
		reason = notShared
	case p.seen.Lease.Length == 0:
		reason = "kvctl standby lease has not finished on the primary"
	default:
		return nil
	}
	return conflict("the standby was not promoted, because it cannot end the primary's lease: %s; "+
		"make sure that the primary is stopped, and add --ignore-lease, which can otherwise leave two primaries", reason)
}

// decideFencing follows the claim, whose decision has the lease that was promised at that moment.
func (p *promotion) decideFencing(final bool) {
	if p.outcome.Rehearsal {
		return
	}
	leased := p.primaryLease(p.seen.Lease) != 0
	if p.hasWon() && !p.ignoreLease {
		p.outcome.LeaseWaitUs = p.seen.Lease.Wait().Microseconds()
	}
	if leased && p.ignoreLease {
		p.outcome.Warnings = append(p.outcome.Warnings, leaseIgnored)
	}
	p.outcome.Fencing = adminv1.Fencing_FENCING_UNCONFIRMED
	if final || leased && p.Shared && p.outcome.LeaseWaitUs != 0 {
		p.outcome.Fencing = adminv1.Fencing_FENCING_CONFIRMED
	}
}

const leaseIgnored = "the promotion has not waited for the primary's lease, so both sites may have served clients"

// skipLeaseWait applies --ignore-lease to a promotion that is already waiting.
func (t *task) skipLeaseWait(ctx context.Context) error {
	t.Promotion.LeaseWaitUs = 0
	t.Promotion.Fencing = adminv1.Fencing_FENCING_UNCONFIRMED
	t.Promotion.Warnings = append(t.Promotion.Warnings, leaseIgnored)
	return t.save(ctx)
}

// outlastLease compares no clocks, so a node that takes over a promotion waits for the whole time again.
func (t *task) outlastLease(ctx context.Context) error {
	wait := time.Duration(t.Promotion.LeaseWaitUs) * time.Microsecond
	if wait == 0 {
		return nil
	}
	if t.leaseEnds.IsZero() {
		t.leaseEnds = time.Now().Add(wait)
		t.o.Logger.Info("the promotion waits for the lease of the old primary", "wait", wait)
	}
	return clock.Sleep(ctx, time.Until(t.leaseEnds))
}

// checkFenced looks for the old primary's report that it has stopped.
func (t *task) checkFenced(ctx context.Context) error {
	if t.Promotion.GetFencing() != adminv1.Fencing_FENCING_UNCONFIRMED || !t.Promotion.Announced || time.Since(t.fenceCheckedAt) < lookEvery {
		return nil
	}
	t.fenceCheckedAt = time.Now()
	brief, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	s, err := t.standing(brief)
	if !s.StoppedFor(t.o.Map().ClusterID()) {
		return err
	}
	return t.markFenced(ctx)
}

func (t *task) markFenced(ctx context.Context) error {
	t.Promotion.Fencing = adminv1.Fencing_FENCING_CONFIRMED
	return t.save(ctx)
}

// ConfirmFenced implements adminv1.StandbyServer.
func (j *Job) ConfirmFenced(ctx context.Context, _ *adminv1.ConfirmFencedRequest) (*adminv1.StandbyStatus, error) {
	return j.call(ctx, func(t *task) error {
		if t.Promotion == nil || t.Promotion.Rehearsal {
			return conflict("this cluster has not replaced a primary: run the command on the promoted standby")
		}
		if t.site.Successor != "" {
			return conflict("this cluster is itself an old primary: to confirm its stop, run the command on its successor, cluster %s", t.site.Successor)
		}
		return t.markFenced(ctx)
	})
}

// reportStopped is the old primary's part, once all its shards are sealed.
func (t *task) reportStopped(ctx context.Context) (err error) {
	if t.site.Successor == "" || t.reconciled < t.site.Epoch || t.reported == t.site.Epoch {
		return nil
	}
	for _, location := range backupjob.WatchedLocations(t.o.Backups.Held()) {
		err = errors.Join(err, t.useLocation(ctx, location, noticeTimeout, func(ctx context.Context, a *backup.Arbiter) error {
			s, err := a.Read(ctx)
			err = errors.Join(err, a.ReportStopped(ctx, s))
			if err == nil && s.Successor == t.site.Successor { // an empty mount point names no successor
				t.reported = t.site.Epoch
			}
			return err
		}))
	}
	return err
}
