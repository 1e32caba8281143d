package node

import (
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/raftstore/history"
)

// subscribeToSettings passes changed settings to the components that keep a copy. The controller reads
// its own for each pass, and the background verification has a subscription of its own.
func (n *Node) subscribeToSettings() {
	store := n.Store()
	n.settings.Subscribe(func(before, now *config.Config) {
		n.slow.SetThreshold(now.SlowRequestThreshold)
		n.kv.SetSizeLimits(now.MaxKeyBytes, now.MaxValueBytes)
		if now.ElectionTimeout != before.ElectionTimeout {
			store.SetElectionTimeout(now.ElectionTimeout)
		}
		if now.LeaderLeases != before.LeaderLeases {
			store.SetLeaderLeases(now.LeaderLeases)
		}
		if now.HistoryKeep == 0 && before.HistoryKeep != 0 { // the operator may be purging a secret
			store.ClearChangeBuffers()
		}
		rate, elastic := now.SnapshotLimit()
		rateBefore, elasticBefore := before.SnapshotLimit()
		if rate != rateBefore {
			store.SetSnapshotRate(rate)
		}
		if elastic != elasticBefore {
			store.SetElasticSnapshotRate(elastic)
		}
	})
}

// historyLimits returns the settings that bound the history files. They are provisional until the node
// has asked its peers for their maps, since they may have been raised while it was down (HF8).
func (n *Node) historyLimits() history.Limits {
	unpolled := n.maps.Unpolled() // before the map, which the poll may replace
	m := n.maps.Map()
	cfg := n.settings.Of(m)
	turnedOff := cfg.HistoryKeep == 0
	return history.Limits{Keep: cfg.HistoryKeep, Bytes: cfg.HistoryBytes, Provisional: m == nil || unpolled && !turnedOff}
}
