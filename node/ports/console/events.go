package console

import (
	"slices"

	"github.com/ringfort/ringfort/cluster/events"
)

func eventsPage(r *request) (page, error) {
	log := r.figures.events.get(r.ctx)
	log.Value = newestFirst(log.Value)
	return page{template: "events", Title: "Events", Refresh: liveRefresh, Data: log}, nil
}

// newestFirst returns a copy.
func newestFirst(log []events.Event) []events.Event {
	log = slices.Clone(log)
	slices.Reverse(log)
	return log
}
