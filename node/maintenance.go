package node

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ringfort/ringfort/node/maintenance"
	"github.com/ringfort/ringfort/node/metrics"
)

// newMaintenance connects package maintenance to a node whose store is open.
func newMaintenance(n *Node) *maintenance.Service {
	return maintenance.New(maintenance.Options{
		Self: n.self.ID, Controller: n.controller, Store: n.store.Load(), Peers: n.pool, Logger: n.log,
		Metrics: sync.OnceValue(func() prometheus.Gatherer { return metrics.Registry(n.metricsSources()) }),
	})
}
