package standby

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/backup/standby/lookout"
)

// This file is how a promotion competes with the primary and with other standbys (docs/design/standby.md).

// answerTime is enough for a running primary to answer a challenge, or to find that it has been replaced.
const answerTime = lookout.Every + time.Second

var errRunning = errors.New("the primary is still running: run kvctl standby demote there to lose nothing, or pass --rehearsal to leave it alone")

func errSucceeded(successor string) error {
	return fmt.Errorf("cluster %s has already replaced the primary, and must be stopped for good before any other promotion", successor)
}

// arbitrated reports whether this standby can claim an epoch. Otherwise it only writes the notice.
func (t *task) arbitrated() bool { return t.Limitation == "" }

// demoted reports whether the standby has the last write of a demotion that the location has not seen canceled.
func (p *promotion) demoted() bool { return p.Cursor.Final() && p.Cursor.Site.Epoch > p.seen.Resumed }

// hasEveryWrite also allows for a forced cancellation, which the location may not show (SB5).
func (p *promotion) hasEveryWrite() bool {
	recent := p.demoted() && !p.behind(p.now())
	switch {
	case p.outcome.Inconsistent:
		return false
	case p.hasWon():
		unchanged := p.seen.Final != nil && *p.seen.Final == p.Cursor.Newest()
		return unchanged && (recent || p.Cursor.Fate().Successor != "")
	}
	return p.seen.Successor == "" && recent
}

// hasWon reports whether an interrupted attempt has already replaced the primary.
func (p *promotion) hasWon() bool { return p.seen.Successor == p.o.Map().ClusterID() }

// challenge gives the primary time to show that it runs and reaches the location. A standby that cannot
// compete gets no answer.
func (p *promotion) challenge(ctx context.Context) (answered bool, err error) {
	if !p.arbitrated() {
		return false, clock.Sleep(ctx, answerTime)
	}
	err = p.withSource(ctx, func(ctx context.Context, a *backup.Arbiter) (err error) {
		p.seen.Decision, err = a.Challenge(ctx, p.seen.Decision, p.o.Map().ClusterID())
		return err
	})
	if err != nil {
		return false, p.explainLoss(err)
	}
	for until := time.Now().Add(answerTime); time.Now().Before(until); {
		if err := clock.Sleep(ctx, pollEvery); err != nil {
			return false, err
		}
		if s, _ := p.standing(ctx); s.Successor == "" && s.Epoch > p.seen.Epoch { // a failed request is like silence
			return true, nil
		}
	}
	return false, nil
}

// requireSilence fails if the primary shows that it runs, by an answer or by its recording. The claim finds
// a later answer. demoted says that the primary has instead confirmed its demotion.
func (p *promotion) requireSilence(ctx context.Context) (demoted bool, err error) {
	last := p.Cursor.Last
	until := time.Now().Add(answerTime)
	answered, err := p.challenge(ctx)
	if err != nil {
		return false, err
	}
	if err := clock.Sleep(ctx, time.Until(until)); err != nil { // a demoted primary answers too
		return false, err
	}
	if err := p.applyRest(ctx); err != nil {
		return false, err
	}
	s, err := p.standing(ctx) // a standby that cannot compete may have written its notice
	grown := p.Cursor.Last != last
	switch {
	case err != nil:
		return false, err
	case s.Successor != "":
		return false, errSucceeded(s.Successor)
	case grown && p.demoted(): // a segment that has just arrived is recent, even if the primary's clocks are behind
		return true, nil
	case grown, answered:
		return false, errRunning
	}
	return false, nil
}

// replacePrimary tells the location. It returns whether the promotion is still known to lose nothing.
func (p *promotion) replacePrimary(ctx context.Context, final, overrule bool) (bool, error) {
	err := p.claim(ctx, final, overrule)
	switch _, lost := errors.AsType[*backup.LostError](err); {
	case err == nil:
	case lost && p.force:
		return false, conflict("the standby was not promoted, because another command came first: %v", p.explainLoss(err))
	case lost:
		return false, p.object(p.explainLoss(err))
	case p.force && !p.reliesOnLease():
		p.outcome.Warnings = append(p.outcome.Warnings, summary(p.explainLoss(err)))
	default:
		return false, kverr.New(kverr.OutcomeUnknown, "the promotion may have replaced the primary, so repeat the command: %s", summary(p.explainLoss(err)))
	}
	decided := err == nil && p.arbitrated() && p.Cursor.Site.Competes
	p.outcome.Announced = p.writeNotice(ctx, p.now()) == nil // or it is repeated later
	final = final && !p.unacknowledged()                     // a copy of the location may not show a cancellation yet
	if final && (decided || p.outcome.Announced && p.staysDemoted(ctx)) {
		return true, nil
	}
	if overrule && !p.reliesOnLease() && (decided || p.outcome.Announced) { // the primary has had no time to react yet (SB4)
		return false, clock.Sleep(ctx, answerTime)
	}
	return false, nil
}

// claim takes the next epoch. The caller must not be interrupted afterward, because nobody serves by then.
func (p *promotion) claim(ctx context.Context, lossless, overrule bool) error {
	if !p.arbitrated() || p.hasWon() {
		return nil
	}
	claim := backup.Decision{Primary: p.o.Map().ClusterID()}
	if lossless && p.Cursor.Site.Competes {
		claim.Final = new(p.Cursor.Newest())
	}
	p.lookedAt = time.Time{} // the status must tell if this attempt wins and then fails
	return p.withSource(ctx, func(ctx context.Context, a *backup.Arbiter) error {
		won, err := a.Claim(ctx, p.seen.Decision, claim, overrule)
		if err == nil {
			p.seen.Decision = won
			p.seen.Successor = won.Primary
		}
		return err
	})
}

func (p *promotion) explainLoss(err error) error {
	switch lost, is := errors.AsType[*backup.LostError](err); {
	case !is:
		return fmt.Errorf("the location has not confirmed a write: %w", err)
	case lost.Winner.Primary != p.site.Source:
		return errSucceeded(lost.Winner.Primary)
	}
	return errRunning
}

// staysDemoted is for sites that cannot both compete. A cancellation records itself before it looks for the
// notice, so this look after the notice finds any that has succeeded (SB5).
func (t *task) staysDemoted(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	a, err := t.next(ctx, true)
	return err == nil && (a == nil || !a.More && a.To.Site.Final && a.To.Site.Epoch == t.Cursor.Site.Epoch)
}
