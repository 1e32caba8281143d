package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// silence is how long a recording must have paused before its primary is taken for stopped. It is also
// enough for a running primary to find the notice.
const silence = idleEvery + time.Second

// Promote implements adminv1.StandbyServer.
func (j *Job) Promote(ctx context.Context, req *adminv1.PromoteRequest) (*adminv1.StandbyStatus, error) {
	return j.call(ctx, func(t *task) error {
		switch {
		case t.Promotion.GetRehearsal() && !req.Rehearsal:
			return conflict("this cluster was promoted as a rehearsal, and has not followed since: promote another standby, or restore the latest time")
		case t.site.Role == shardmap.Primary && t.Promotion != nil:
			return nil
		case t.site.Role != shardmap.Standby:
			return conflict("this cluster is not a standby: check the endpoints, and see kvctl standby status")
		case t.Location != "" && t.Round == 0:
			return conflict("the standby is still loading its first backup: see kvctl standby status")
		case t.Promotion == nil:
			if err := t.decidePromotion(ctx, req); err != nil {
				return err
			}
		}
		return t.finishPromotion(ctx)
	})
}

// decidePromotion stores the decision, or leaves the cluster a standby.
func (t *task) decidePromotion(ctx context.Context, req *adminv1.PromoteRequest) error {
	p, force := &adminv1.Promotion{Rehearsal: req.Rehearsal}, req.Force || req.AllowInconsistent
	objection, err := t.readToEnd(ctx, p, force)
	if err == nil {
		err = t.checkWhole(ctx)
	}
	if err != nil {
		if _, leadErr := t.o.Controller.Lead(); leadErr != nil || ctx.Err() != nil || errors.Is(err, kverr.NotLeader) {
			return cmp.Or(leadErr, err)
		}
		if !req.AllowInconsistent {
			return conflict("the standby was not promoted: %s; remove the cause and retry, restore a backup instead, "+
				"or accept partial transactions and missing keys with --allow-inconsistent", summary(err))
		}
		p.Inconsistent, p.Warnings = true, append(p.Warnings, summary(err))
	}
	if objection != nil {
		if !force {
			return conflict("the standby was not promoted: %s; --force promotes it with the writes until %s",
				summary(objection), t.Cursor.Until.UTC().Format(time.RFC3339))
		}
		p.Warnings = append(p.Warnings, summary(objection))
	}
	if t.Cursor.Manual {
		p.Warnings = append(p.Warnings, "no schedule has recorded the last changes, so check the users, roles and revocations, and keep the old primary stopped")
	}
	if t.Cursor.Lead > silence {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the old primary's time was %v ahead, so clients that connect within that time see TTLs as shorter until they restart",
			t.Cursor.Lead.Round(time.Second)))
	}
	p.UnixUs = t.now().UnixMicro()
	t.Promotion, t.Problem = p, ""
	return t.save(ctx)
}

// readToEnd applies the rest of the recording. An objection is a reason against the promotion that
// leaves the data whole.
func (t *task) readToEnd(ctx context.Context, p *adminv1.Promotion, force bool) (objection, err error) {
	if t.Location == "" {
		return nil, errProgressLost
	}
	successor, err := t.successorOfSource(ctx)
	if err != nil && !t.changesAreReadable(ctx) {
		return fmt.Errorf("the location cannot be read: %w", err), nil
	}
	err = t.catchUp(ctx, true)
	if err == nil && !force && !p.Rehearsal {
		err = t.awaitSilence(ctx)
	}
	if successor == "" { // another standby may have been promoted meanwhile
		successor, objection = t.successorOfSource(ctx)
	}
	if _, whole := errors.AsType[sourceError](err); whole {
		objection, err = err, nil
	}
	if successor != "" && !p.Rehearsal {
		objection = fmt.Errorf("cluster %s has already replaced the primary", successor)
	}
	if !t.final(t.now()) {
		p.Warnings = t.warnOfNewerBackup(ctx)
	}
	return objection, err
}

// changesAreReadable keeps one slow or failed request from costing the whole backlog.
func (t *task) changesAreReadable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, lostAfter)
	defer cancel()
	_, err := t.next(ctx, true)
	return err == nil
}

func (t *task) warnOfNewerBackup(ctx context.Context) (warnings []string) {
	err := t.withSource(ctx, func(ctx context.Context, from backup.Storage) error {
		id, err := t.Cursor.NewerBackup(ctx, from)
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

// awaitSilence fails if the recording of a primary that is not demoted still grows.
func (t *task) awaitSilence(ctx context.Context) error {
	if t.final(t.now()) {
		return nil
	}
	last := t.Cursor.Last
	if err := clock.Sleep(ctx, silence); err != nil {
		return err
	}
	t.awaitedSilence = true
	// A segment that has just arrived is recent, even if the primary's clocks are behind.
	if err := t.catchUp(ctx, true); err != nil || t.Cursor.Last == last || t.Cursor.Final() {
		return err
	}
	return sourceError{errors.New("the primary is still running: run kvctl standby demote there to lose nothing, or pass --rehearsal to leave it alone")}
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

// finishPromotion carries out the stored decision. Clients are admitted last.
func (t *task) finishPromotion(ctx context.Context) error {
	if err := t.announce(ctx); err != nil {
		t.o.Logger.Warn("could not tell the old primary that it has been replaced; retrying in the background", "error", err)
	}
	if t.Cursor.Site.Final && !t.FinalChecked {
		t.Cursor.Site.Final, t.FinalChecked = t.staysDemoted(ctx), true
		if err := ctx.Err(); err != nil { // an interrupted check has no result, and is repeated
			return err
		}
		if err := t.save(ctx); err != nil {
			return err
		}
	}
	floor, err := t.versionFloor(ctx)
	if err != nil {
		return err
	}
	if err := t.shards.switchAll(ctx, state.SiteSwitch{Mode: state.Serving, Epoch: t.site.Epoch + 1, Floor: floor}); err != nil {
		return fmt.Errorf("the promotion continues in the background: %w", err)
	}
	if err := t.addSettings(ctx); err != nil {
		return err
	}
	t.tail = nil
	return t.setRole(ctx, shardmap.Primary)
}

// versionFloor returns a version above those of the old primary (SB4). It waits instead of adding a margin,
// because clients take a version for a lower bound of the time.
func (t *task) versionFloor(ctx context.Context) (uint64, error) {
	floor := t.Cursor.Newest() + 1
	if t.Cursor.Final() {
		return floor, nil
	}
	if t.Promotion.Announced && !t.awaitedSilence {
		if err := clock.Sleep(ctx, silence); err != nil {
			return 0, err
		}
	}
	return max(floor, uint64(t.now().Add(t.Cursor.Lead).UnixMicro())), nil
}

// staysDemoted reports whether the primary had not begun to cancel its demotion before the notice (SB5).
func (t *task) staysDemoted(ctx context.Context) bool {
	if p := t.Promotion; p.Inconsistent || !p.Announced && !p.Rehearsal || t.behind(t.now()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	a, err := t.next(ctx, true)
	return err == nil && (a == nil || !a.More && a.To.Site.Final && a.To.Site.Epoch == t.Cursor.Site.Epoch)
}

// addSettings takes the primary's value of each setting for which this cluster has none, as a restore does.
func (t *task) addSettings(ctx context.Context) error {
	for name, value := range t.Cursor.Site.Settings {
		if _, err := config.Normalize(name, value); err != nil {
			t.o.Logger.Warn("a setting of the old primary cannot be used", "error", err)
		} else if t.o.Map().Settings()[name] == "" {
			if _, err := t.system.SetSetting(ctx, name, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// announce writes the notice of a promotion, if one is due.
func (t *task) announce(ctx context.Context) error {
	if t.Promotion == nil || t.Promotion.Rehearsal || t.Promotion.Announced {
		return nil
	}
	err := t.withSource(ctx, func(ctx context.Context, to backup.Storage) error {
		return backup.Announce(ctx, to, t.site.Source, t.o.Map().ClusterID())
	})
	if err != nil {
		return err
	}
	t.Promotion.Announced = true
	return t.save(ctx)
}

func (t *task) successorOfSource(ctx context.Context) (successor string, err error) {
	err = t.withSource(ctx, func(ctx context.Context, from backup.Storage) (err error) {
		successor, err = backup.Successor(ctx, from, t.site.Source)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("look for another promoted standby: %w", err)
	}
	return successor, nil
}

// withSource makes a brief use of the location.
func (t *task) withSource(ctx context.Context, use func(context.Context, backup.Storage) error) error {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	from, _, err := t.o.OpenSource(t.Location)
	if err != nil {
		return err
	}
	return use(ctx, from)
}
