package controller

import (
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/shardmap"
)

// recentRestart is how long a restart is worth an event. The event of an older one may have left the log.
const recentRestart = 10 * time.Minute

// noteOutages records the nodes that have become unreachable, have returned or have restarted. It compares
// the status with the event log, so a new controller neither repeats an event nor misses the end of an
// outage. askedUs is when the status was requested.
func (c *Controller) noteOutages(ctx context.Context, system catalog.Catalog, m *shardmap.Map, status *adminv1.ClusterStatusResponse, askedUs uint64) {
	if c.outages == nil {
		log, err := registry.Events(system.Scan, 0)
		if err != nil {
			c.log.Warn("could not read the cluster events", "error", err)
			return
		}
		c.outages = make(map[string]*adminv1.Event)
		for _, e := range log {
			switch e.Kind {
			case catalog.EventUnreachable, catalog.EventReturned, catalog.EventRestarted:
				c.outages[e.Node] = e
			}
		}
	}
	latest := c.outages
	for _, s := range status.GetNodes() {
		id := s.GetNode().GetId()
		_, member := m.Node(shardmap.NodeID(id))
		if kind := outageEvent(s, latest[id], askedUs); kind != "" && member && system.Leads() {
			c.RecordEvent(ctx, system, &adminv1.Event{Kind: kind, Node: id})
			c.outages = nil // The next pass reads whether it was recorded.
		}
	}
}

// outageEvent returns the kind of event that a node's status calls for after its latest one, or "".
func outageEvent(s *adminv1.NodeSummary, latest *adminv1.Event, askedUs uint64) string {
	wasDown := latest.GetKind() == catalog.EventUnreachable
	if !s.GetReachable() {
		// One late answer is no outage: gossip must agree, or the machine must refuse connections.
		if !wasDown && (!s.GetAlive() || s.GetRefused()) {
			return catalog.EventUnreachable
		}
		return ""
	}
	recent := s.GetRestarted() && s.GetUptimeUs() < uint64(recentRestart.Microseconds())
	switch {
	case recent && latest.GetUnixUs()+s.GetUptimeUs() < askedUs:
		return catalog.EventRestarted
	case wasDown:
		return catalog.EventReturned
	}
	return ""
}
