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

// eventLevel returns the level of a kind of event, or "" if it is routine.
func eventLevel(kind string) string {
	switch kind {
	case "failed", "unreachable", "lost", "diverged", "inconsistent", "backup-failed":
		return bad
	case "slow", "recovery", "recreated":
		return warning
	}
	return ""
}
