package node

import "github.com/ringfort/ringfort/raftstore/history"

// historyLimits returns the settings that bound the history files. They are provisional until the node
// has asked its peers for their maps, since they may have been raised while it was down.
func (n *Node) historyLimits() history.Limits {
	unpolled := n.maps.unpolled.Load() // before the map, which the poll may replace
	m := n.maps.Map()
	cfg := n.settings.Of(m)
	turnedOff := cfg.HistoryKeep == 0
	return history.Limits{Keep: cfg.HistoryKeep, Bytes: cfg.HistoryBytes, Provisional: m == nil || unpolled && !turnedOff}
}
