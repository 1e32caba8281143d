package ports

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/ports/resp/notify"
)

// This file connects keyspace notifications to their cluster setting.

// settleTimeout ends before the node that has changed the setting stops waiting for this one.
const settleTimeout = peers.StatusTimeout * 3 / 4

func (p *Ports) newNotifier() *notify.Notifier {
	notifier := notify.New(notify.Options{
		Classes: func() notify.Classes { return notify.Classes(p.o.Settings.Current().NotificationClasses) },
		Watch:   p.executor.WatchStored, Publish: p.broker.PublishAboutKey, Logger: p.o.Logger,
	})
	p.o.Settings.Subscribe(func(_, _ *config.Config) { notifier.Refresh() })
	return notifier
}

// SettleSetting is settings.Service.Settle.
func (p *Ports) SettleSetting(ctx context.Context, name string) {
	if name != config.Notifications || p.notifier == nil {
		return
	}
	p.notifier.Settle(ctx, settleTimeout)
}

// mayRead ignores the cluster's role, so that a lease that lapses briefly cannot hide a notification.
func (p *Ports) mayRead(login context.Context, storedKey []byte) bool {
	return p.o.Gate.MayRead(access.From(login), storedKey)
}

// setNotifications changes the setting for the user of ctx, as kvctl settings set would.
func (p *Ports) setNotifications(ctx context.Context, admin grpc.ClientConnInterface, letters string) error {
	classes, err := config.ParseNotifications(letters)
	switch m := p.o.Maps.Map(); {
	case err != nil:
		return kverr.New(kverr.Invalid, "CONFIG SET cannot change %s: %w", config.Notifications, err)
	case classes == "" && p.notifier.Classes() == "": // this needs no quorum
		return nil
	case m == nil:
		return kvserver.ErrNotInitialized
	case slices.Contains(p.o.Config.IgnoreClusterSettings, config.Notifications):
		return kverr.New(kverr.Conflict, "this node has %s in --ignore-cluster-settings; restart it without that", config.Notifications)
	}
	ctx, cancel := context.WithTimeout(ctx, executor.Timeout)
	defer cancel()
	result, err := adminv1.NewSettingsClient(admin).SetSetting(ctx, &adminv1.SetSettingRequest{Name: config.Notifications, Value: classes})
	if slices.ContainsFunc(result.GetMissing(), func(n *adminv1.MissingNode) bool { return n.GetNodeId() == string(p.o.Self.ID) }) {
		return kverr.New(kverr.OutcomeUnknown, "the setting was stored, but this node has not confirmed it; send the command again")
	}
	return err
}
