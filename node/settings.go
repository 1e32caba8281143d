package node

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/settings"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file connects package settings to the node.

// subscribeToSettings passes changed settings to the components that keep a copy. The controller reads
// its own for each pass, and the background verification has a subscription of its own.
func subscribeToSettings(n *Node) {
	store := n.store.Load()
	n.settings.Subscribe(func(before, now *config.Config) {
		n.slow.SetThreshold(now.SlowRequestThreshold)
		n.kv.SetSizeLimits(now.MaxKeyBytes, now.MaxValueBytes)
		if now.ElectionTimeout != before.ElectionTimeout {
			store.SetElectionTimeout(now.ElectionTimeout)
		}
		if now.LeaderLeases != before.LeaderLeases {
			store.SetLeaderLeases(now.LeaderLeases)
		}
		turnedOff := now.HistoryKeep == 0 && before.HistoryKeep != 0
		if turnedOff && feature.HistoryFiles.EnabledAt(store.Level()) { // the operator may be purging a secret
			store.ClearChangeBuffers()
		}
		if now.SnapshotRate != before.SnapshotRate {
			store.SetSnapshotRate(now.SnapshotRate)
		}
	})
}

func (n *Node) previousValues() state.PreviousPrefixes { return n.settings.Current().PreviousValues }

func (n *Node) parallelPipelines(user string) bool {
	return n.settings.Current().ParallelPipelinesFor(user)
}

func settingsService(n *Node) settings.Service {
	ask := func(ctx context.Context, req *adminv1.ListSettingsRequest) ([]*adminv1.ListSettingsResponse, []*adminv1.MissingNode) {
		return askOthers(ctx, n, adminv1.NewSettingsClient, adminv1.SettingsClient.ListSettings, req)
	}
	return settings.Service{Self: n.self, Live: n.settings, Controller: n.controller, AskOthers: ask, History: purgeService(n)}
}
