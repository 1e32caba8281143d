package metrics

import "github.com/ringfort/ringfort/node/limits/userlimit"

func addUsers(b *catalog, from Sources) {
	s := section(b, "Users with limits", "One series for each user who has [limits](../operate/access.md) and has connected to this node.",
		rows(from.Node, func(f NodeFacts) (all []row[userlimit.Totals]) {
			for _, u := range f.Users {
				all = append(all, row[userlimit.Totals]{labels: []string{u.User}, value: u})
			}
			return all
		}), "user")
	s.gauge("ringfort_user_connections", "Open connections on all ports.", "", func(u userlimit.Totals) float64 { return float64(u.Connections) })
	s.gauge("ringfort_user_watches", "Open watches.", "", func(u userlimit.Totals) float64 { return float64(u.Watches) })
	s.gauge("ringfort_user_memory_bytes", "Client memory in use.", "", func(u userlimit.Totals) float64 { return float64(u.MemoryBytes) })
	s.counter("ringfort_user_requests_total", "Admitted requests, plus milliseconds of scripts.", "", func(u userlimit.Totals) float64 { return float64(u.Requests) })
	s.counter("ringfort_user_bytes_total", "Bytes that those requests sent, received and copied.", "", func(u userlimit.Totals) float64 { return float64(u.Bytes) })

	refusals := section(b, "Refusals at the limits of users", "The limit is connections, watches, rate, bandwidth or memory.",
		rows(from.Node, func(f NodeFacts) (all []row[uint64]) {
			for _, u := range f.Users {
				for limit, n := range u.Refused {
					all = append(all, row[uint64]{labels: []string{u.User, limit}, value: n})
				}
			}
			return all
		}), "user", "limit")
	refusals.counter("ringfort_user_refused_total", "Requests, connections and watches that were refused.",
		"Run kvctl clients, then fix the application or raise its limit.", func(n uint64) float64 { return float64(n) })
}
