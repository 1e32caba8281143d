package standby

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file carries out a promotion that has been decided and stored.

// finishPromotion carries out the stored decision. Clients are admitted last.
func (t *task) finishPromotion(ctx context.Context) error {
	announced := t.Promotion.Announced
	if err := t.announce(ctx); err != nil {
		t.o.Logger.Warn("could not tell the old primary that it has been replaced; retrying in the background", "error", err)
	}
	if !announced && t.Promotion.Announced && !t.Cursor.Final() { // as in replacePrimary
		if err := clock.Sleep(ctx, answerTime); err != nil {
			return err
		}
	}
	if err := t.outlastLease(ctx); err != nil {
		return fmt.Errorf("the promotion continues in the background: %w", err)
	}
	floor := t.Cursor.Newest() + 1
	if !t.Cursor.Final() { // a margin would shorten TTLs, because clients take a version for a time (SB4)
		floor = max(floor, uint64(t.now().Add(t.Cursor.Lead).UnixMicro()))
	}
	if err := t.shards.switchAll(ctx, state.SiteSwitch{Mode: state.Serving, Epoch: t.site.Epoch + 1, Floor: floor}); err != nil {
		return fmt.Errorf("the promotion continues in the background: %w", err)
	}
	if err := t.addSettings(ctx); err != nil {
		return err
	}
	if mark := t.Cursor.Fate().Restoring; mark != "" {
		if err := t.system.Write(ctx, []registry.Entry{registry.RestoringEntry(mark)}); err != nil {
			return err
		}
	}
	t.tail = nil
	return t.setRole(ctx, shardmap.Primary)
}

// addSettings takes the primary's value of each setting for which this cluster has none, as a restore does.
func (t *task) addSettings(ctx context.Context) error {
	for name, value := range t.Cursor.Site.Settings {
		if name == prefixquota.Setting {
			if err := t.addQuotas(ctx, value); err != nil {
				return err
			}
		} else if err := t.checkSetting(name, value); err != nil {
			t.o.Logger.Warn("a setting of the old primary cannot be used", "error", err)
		} else if t.o.Map().Settings()[name] == "" {
			if _, err := t.system.SetSetting(ctx, name, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkSetting returns why this cluster cannot store a setting.
func (t *task) checkSetting(name, value string) error {
	if name == shardmap.BackupKeysSetting {
		return backup.CheckPublicKey(value)
	}
	if _, err := config.Normalize(name, value); err != nil {
		return err
	}
	return config.CheckStorable(name, t.o.Map().Level())
}

// announce writes the notice of a promotion, if one is due.
func (t *task) announce(ctx context.Context) error {
	if t.Promotion == nil || t.Promotion.Rehearsal || t.Promotion.Announced {
		return nil
	}
	brief, cancel := context.WithTimeout(ctx, noticeTimeout) // the location may be lost, and clients wait
	defer cancel()
	if err := t.writeNotice(brief, time.UnixMicro(t.Promotion.UnixUs)); err != nil {
		return err
	}
	t.Promotion.Announced = true
	return t.save(ctx)
}

func (t *task) writeNotice(ctx context.Context, promoted time.Time) error {
	if promoted.Before(t.Cursor.Recorded) { // the primary's clocks are ahead
		promoted = t.Cursor.Recorded
	}
	return t.withSource(ctx, func(ctx context.Context, a *backup.Arbiter) error {
		return backup.Announce(ctx, a.Location, a.Cluster, t.o.Map().ClusterID(), promoted)
	})
}
