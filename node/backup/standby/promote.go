package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// promotion is one attempt to promote the standby.
type promotion struct {
	*task
	outcome                            *adminv1.Promotion // to be stored
	force, allowInconsistent, lossless bool
	primaryIsStopped                   bool // the operator says so

	seen    backup.Standing
	adopted uint64 // the primary's site epoch whose results this attempt has adopted
}

// Promote implements adminv1.StandbyServer.
func (j *Job) Promote(ctx context.Context, req *adminv1.PromoteRequest) (*adminv1.StandbyStatus, error) {
	return j.call(ctx, func(t *task) error {
		p := promotion{task: t, outcome: &adminv1.Promotion{Rehearsal: req.Rehearsal}, force: req.Force || req.AllowInconsistent, allowInconsistent: req.AllowInconsistent}
		p.primaryIsStopped = req.PrimaryIsStopped
		return p.run(ctx)
	})
}

// PromoteLossless implements adminv1.StandbyServer.
func (j *Job) PromoteLossless(ctx context.Context, _ *adminv1.PromoteLosslessRequest) (*adminv1.StandbyStatus, error) {
	return j.call(ctx, func(t *task) error {
		p := promotion{task: t, outcome: new(adminv1.Promotion), lossless: true}
		return p.run(ctx)
	})
}

func (p *promotion) run(ctx context.Context) error {
	switch {
	case p.Promotion.GetRehearsal() && !p.outcome.Rehearsal:
		return conflict("this cluster was promoted as a rehearsal, and has not followed since: promote another standby, or restore the latest time")
	case p.Promotion != nil && p.lossless && !p.Cursor.Final():
		return conflict("this cluster has already been promoted, and may lack writes: see kvctl standby status")
	case p.site.Role == shardmap.Primary && p.Promotion != nil:
		return nil
	case p.site.Role != shardmap.Standby:
		return conflict("this cluster is not a standby: check the endpoints, and see kvctl standby status")
	case p.Location != "" && p.Round == 0:
		return conflict("the standby is still loading its first backup: see kvctl standby status")
	case p.Promotion == nil:
		if err := p.decide(ctx); err != nil {
			return err
		}
	case p.primaryIsStopped && p.Promotion.LeaseWaitUs != 0:
		p.Promotion.LeaseWaitUs = 0
		if err := p.save(ctx); err != nil {
			return err
		}
	}
	return p.finishPromotion(ctx)
}

// decide stores the promotion, or leaves the cluster a standby.
func (p *promotion) decide(ctx context.Context) error {
	reachable, err := p.examine(ctx)
	if err != nil {
		return err
	}
	if reachable && (p.demoted() || p.reliesOnLease()) {
		p.awaitAcknowledgment(ctx)
	}
	final := false
	if reachable {
		if final, err = p.confirmFinal(ctx); err != nil {
			return err
		}
	}
	if p.lossless {
		if err := p.checkLossless(final); err != nil {
			return p.object(err)
		}
	}
	running := false
	switch {
	case final, p.hasWon(), p.outcome.Rehearsal:
	case !p.force:
		if running, err = p.requireSilence(ctx); err != nil {
			return cmp.Or(p.interruption(ctx, err), p.object(err))
		}
		if final, err = p.confirmFinal(ctx); err != nil {
			return err
		}
	case reachable && p.seen.Successor == "" && p.needsProof() && !p.reliesOnLease():
		if running, err = p.challenge(ctx); err != nil {
			return cmp.Or(p.interruption(ctx, err), conflict("the standby was not promoted: %s; repeat the command, or %s", summary(err), p.advice()))
		}
	}
	if err := p.checkStoppable(reachable, final, running); err != nil {
		return err
	}
	overrule := p.force || p.hasWon() || final || running
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*retryFor+stopTimeout)
	defer cancel()
	if reachable && !p.outcome.Rehearsal {
		if final, err = p.replacePrimary(ctx, final, overrule); err != nil {
			return err
		}
	}
	if err := p.confirmStop(ctx, final); err != nil {
		return err
	}
	p.Cursor.Site.Final = final
	p.outcome.Warnings, p.outcome.UnixUs = append(p.outcome.Warnings, p.caveats()...), p.now().UnixMicro()
	p.Promotion, p.Problem = p.outcome, ""
	return p.save(ctx)
}

// examine applies the rest of the recording, and fails if something speaks against the promotion.
func (p *promotion) examine(ctx context.Context) (reachable bool, err error) {
	var objection error
	err = p.applyRest(ctx)
	if _, whole := errors.AsType[sourceError](err); whole {
		objection, err = err, nil
	}
	if err == nil {
		err = p.checkWhole(ctx)
	}
	if err != nil {
		if err := p.acceptInconsistent(ctx, err); err != nil {
			return false, err
		}
	}
	if p.Location != "" && !errors.Is(objection, errUnreachable) {
		p.seen, err = p.standing(ctx)
		if reachable = err == nil; reachable && !p.outcome.Rehearsal {
			err = p.probe(ctx)
		}
		objection = cmp.Or(objection, err)
	}
	if objection != nil {
		p.Cursor.Site.Final = false // the unread segments may cancel the demotion
	}
	if reachable && !p.hasEveryWrite() {
		p.outcome.Warnings = append(p.outcome.Warnings, p.warnOfNewerBackup(ctx)...)
	}
	switch {
	case p.outcome.Rehearsal, p.hasWon():
	case p.seen.Successor != "":
		objection = errSucceeded(p.seen.Successor)
	case objection == nil && p.Cursor.Fate().Ended && !p.hasEveryWrite():
		objection = errEnded
	}
	return reachable, cmp.Or(ctx.Err(), p.object(objection))
}

// object refuses the promotion for a reason that leaves the data whole, unless it is forced or the reason is nil.
func (p *promotion) object(reason error) error {
	switch {
	case reason == nil:
		return nil
	case p.lossless:
		return conflict("the standby was not promoted: %s", summary(reason))
	case !p.force:
		return conflict("the standby was not promoted: %s; --force overrides this, and keeps the writes until %s",
			summary(reason), p.Cursor.Until.UTC().Format(time.RFC3339))
	}
	p.outcome.Warnings = append(p.outcome.Warnings, summary(reason))
	return nil
}

func (p *promotion) acceptInconsistent(ctx context.Context, cause error) error {
	if err := p.interruption(ctx, cause); err != nil {
		return err
	}
	if !p.allowInconsistent {
		return conflict("the standby was not promoted: %s; remove the cause and retry, restore a backup instead, "+
			"or accept partial transactions and missing keys with --allow-inconsistent", summary(cause))
	}
	p.outcome.Inconsistent, p.outcome.Warnings = true, append(p.outcome.Warnings, summary(cause))
	return nil
}

// interruption returns an error if a failure only means that the caller or another node must try again.
func (t *task) interruption(ctx context.Context, failure error) error {
	if _, err := t.o.Controller.Lead(); err != nil || ctx.Err() != nil || errors.Is(failure, kverr.NotLeader) {
		return cmp.Or(err, failure)
	}
	return nil
}

func (p *promotion) checkLossless(final bool) error {
	switch {
	case p.limitation() != "":
		return fmt.Errorf("a lossless promotion cannot be guaranteed, because %s", p.limitation())
	case final && !p.Cursor.Site.Competes:
		return errors.New("a lossless promotion needs cluster version 7 on the primary too: finish its upgrade, or omit --lossless")
	case final:
		return nil
	case p.hasWon():
		return errors.New("an interrupted promotion has already replaced the primary, but cannot be confirmed as lossless: omit --lossless to complete it")
	case p.demoted():
		return errors.New("the demotion is too old to be trusted: check that the primary is running and recording, and that the clocks of both sites agree")
	}
	return errors.New("it may lack writes, because the recording shows no demotion: run kvctl standby demote on the primary until that succeeds")
}

// caveats says what the operator must know about the data.
func (p *promotion) caveats() (all []string) {
	c := &p.Cursor
	if !c.Final() && !p.outcome.Rehearsal && !p.force {
		all = append(all, "the old primary has not confirmed its last write")
	}
	if p.Limitation == "" && p.unacknowledged() && !p.outcome.Rehearsal {
		all = append(all, notShared+", through which the old primary never learns that it is replaced")
	}
	all = append(all, backup.Fate{Restoring: c.Fate().Restoring}.Warnings(p.site.Source)...)
	if withheld := c.Withheld(); withheld > answerTime {
		all = append(all, fmt.Sprintf("up to %v of later changes were recorded for only some shards, and are left out; kvctl backup restore --at latest includes them",
			withheld.Round(time.Second)))
	}
	if c.Manual {
		all = append(all, "no schedule has recorded the last changes, so check the users, roles and revocations, and keep the old primary stopped")
	}
	if c.Lead > answerTime {
		all = append(all, fmt.Sprintf("the old primary's time was %v ahead, so clients that connect within that time see TTLs as shorter until they restart",
			c.Lead.Round(time.Second)))
	}
	return all
}

func (t *task) warnOfNewerBackup(ctx context.Context) (warnings []string) {
	err := t.withSource(ctx, func(ctx context.Context, a *backup.Arbiter) error {
		id, err := t.Cursor.NewerBackup(ctx, a.Location)
		if id != "" {
			warnings = append(warnings, "backup "+id+" has later writes, which you can restore into another cluster")
		}
		return err
	})
	if err != nil {
		warnings = append(warnings, "could not look for a newer backup: "+summary(err))
	}
	return warnings
}

// checkWhole completes the last advance, and asks every shard whether it still has that state.
func (t *task) checkWhole(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*retryFor) // the advance may need a location that hangs
	defer cancel()
	if err := t.applyPending(ctx); err != nil {
		return err
	}
	return t.shards.replay(ctx, state.Round{Number: t.Round, Previous: t.Round}, shardsAtOnce, func(*sender) error { return nil })
}
