package controller

import (
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
)

func TestOutageEvents(t *testing.T) {
	const minute, now = 60e6, 1000 * 60e6
	down := &adminv1.Event{Kind: catalog.EventUnreachable, UnixUs: now - 2*minute}
	restart := &adminv1.Event{Kind: catalog.EventRestarted, UnixUs: now - 2*minute}
	upFor := func(minutes uint64) *adminv1.NodeSummary {
		return &adminv1.NodeSummary{Reachable: true, Restarted: true, UptimeUs: minutes * minute}
	}
	for name, tc := range map[string]struct {
		node   *adminv1.NodeSummary
		latest *adminv1.Event
		want   string
	}{
		"new node":             {&adminv1.NodeSummary{Reachable: true}, nil, ""},
		"late answer":          {&adminv1.NodeSummary{Alive: true}, nil, ""},
		"process exited":       {&adminv1.NodeSummary{Alive: true, Refused: true}, nil, catalog.EventUnreachable},
		"silent":               {&adminv1.NodeSummary{}, restart, catalog.EventUnreachable},
		"still silent":         {&adminv1.NodeSummary{}, down, ""},
		"partition healed":     {upFor(3), down, catalog.EventReturned},
		"restart after outage": {upFor(1), down, catalog.EventRestarted},
		"quick restart":        {upFor(1), restart, catalog.EventRestarted},
		"known restart":        {upFor(3), restart, ""},
		"old restart":          {upFor(60), nil, ""},
	} {
		if got := outageEvent(tc.node, tc.latest, now); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
