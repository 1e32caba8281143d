package standby

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/backup/backupjob"
)

// This file is how a promotion comes to know that the old primary has stopped (SB13, docs/design/standby.md).

// stopTimeout is how long a replaced primary may take to acknowledge that it has stopped.
const stopTimeout = 15 * time.Second

// primaryLease returns the primary's lease according to the newer of a decision and the recording.
func (p *progress) primaryLease(decided backup.Lease) time.Duration {
	if decided.Revision > p.Cursor.Site.Lease.Revision {
		return decided.Length
	}
	return p.Cursor.Site.Lease.Length
}

// needsProof reports whether the promotion itself has to rule out two primaries.
func (p *promotion) needsProof() bool { return !p.primaryIsStopped && !p.outcome.Rehearsal }

// reliesOnLease reports whether the promotion has to outlast a lease (SB11).
func (p *promotion) reliesOnLease() bool { return p.needsProof() && p.primaryLease(p.seen.Lease) != 0 }

// leaseObstacle returns why the primary could keep renewing its lease after a claim, or an empty string.
func (p *promotion) leaseObstacle() string {
	switch {
	case p.Limitation != "":
		return p.Limitation
	case !p.Shared:
		return notShared
	case p.seen.Lease.Length == 0:
		return "kvctl standby lease has not finished on the primary"
	}
	return ""
}

// checkStoppable refuses a promotion, before it tells the location, unless it can expect to learn that the
// primary has stopped. running says that the primary has just shown that it is running.
func (p *promotion) checkStoppable(reachable, final, running bool) error {
	var reason string
	switch {
	case !p.needsProof():
		return nil
	case !reachable:
		reason = errUnreachable.Error()
	case p.seen.Successor != "" && !p.hasWon():
		reason = "cluster " + p.seen.Successor + " has been promoted, and is the primary now"
	case p.reliesOnLease() && p.leaseObstacle() != "":
		reason = "its lease cannot be ended, because " + p.leaseObstacle()
	case p.reliesOnLease(), p.hasWon():
		return nil
	case p.unacknowledged():
		reason = p.limitation()
	case final:
		return nil
	case !running:
		reason = "it has no lease, and may be running without its backup location"
	case !p.Cursor.Site.Acknowledges:
		reason = "it is running, and cannot acknowledge a promotion before cluster version 8"
	case p.seen.StoppedFor(p.o.Map().ClusterID()): // The old acknowledgment would pass for a new one.
		reason = "it is running, and an earlier promotion of this cluster was undone"
	default:
		return nil
	}
	return conflict("the standby was not promoted, because the primary is not known to have stopped: %s; %s", reason, p.advice())
}

// confirmStop follows the claim, whose decision has the lease that was promised at that moment.
func (p *promotion) confirmStop(ctx context.Context, final bool) error {
	if !p.needsProof() {
		return nil
	}
	if p.hasWon() {
		p.outcome.LeaseWaitUs = p.seen.Lease.Wait().Microseconds()
	}
	leaseEnds := p.hasWon() && p.reliesOnLease() && p.leaseObstacle() == ""
	if final || leaseEnds || p.awaitStop(ctx) {
		return nil
	}
	return conflict("the standby was not promoted, because the primary has not acknowledged that it has stopped, "+
		"although it may already refuse clients: repeat the command, or %s", p.advice())
}

// awaitStop reports whether the primary acknowledges in time that it has stopped for this cluster.
func (p *promotion) awaitStop(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	self := p.o.Map().ClusterID()
	for {
		s, err := p.standing(ctx)
		if err == nil && s.Successor == self && s.StoppedFor(self) {
			return true
		}
		if clock.Sleep(ctx, pollEvery) != nil {
			return false
		}
	}
}

// advice names the command with which an operator vouches for the stop.
func (p *promotion) advice() string {
	command := "kvctl standby promote"
	switch {
	case p.allowInconsistent:
		command += " --allow-inconsistent"
	case p.force:
		command += " --force"
	}
	return "make sure that all nodes of the primary are stopped and stay so, and then run " + command + " --primary-is-stopped"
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
