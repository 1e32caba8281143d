package console

import (
	"cmp"
	"slices"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// shownClients bounds a page that would otherwise grow with the product of users and nodes.
const shownClients = 200

type clientList struct {
	figure[*adminv1.ListClientsResponse]
	Rows []clientRow
	More int
}

type clientRow struct {
	*adminv1.ClientUsage
	Uses []use // in the order of the columns
}

// use is how much of one resource a user has on one node.
type use struct {
	Used, Limit string // Limit is empty without one
	Share       meter
	Refused     int
}

func clientsPage(r *request) (page, error) {
	list := clientList{figure: r.figures.clients.get(r.ctx)}
	clients := list.Value.GetClients()
	if len(clients) > shownClients {
		list.More = len(clients) - shownClients
		clients = slices.SortedStableFunc(slices.Values(clients), func(a, b *adminv1.ClientUsage) int {
			return cmp.Or(cmp.Compare(b.RefusalsPerSecond, a.RefusalsPerSecond), cmp.Compare(b.RequestsPerSecond, a.RequestsPerSecond),
				cmp.Compare(b.Connections, a.Connections))
		})[:shownClients]
	}
	for _, c := range clients {
		list.Rows = append(list.Rows, clientRow{c, usesOf(c)})
	}
	return page{template: "clients", Title: "Clients", Refresh: liveRefresh, Data: list}, nil
}

func usesOf(c *adminv1.ClientUsage) []use {
	of := func(name string, used float64, limit uint64, format func(float64) string, unit string) use {
		u := use{Used: format(used) + unit, Share: newMeter(used, float64(limit)), Refused: int(c.Refused[name])}
		if limit > 0 {
			u.Limit = format(float64(limit)) + unit
		}
		return u
	}
	size := func(v float64) string { return humanize.IBytes(uint64(v)) }
	return []use{
		of("connections", float64(c.Connections), c.Limits.GetMaxConnections(), humanize.Commaf, ""),
		of("rate", c.RequestsPerSecond, c.Limits.GetMaxRate(), formatRate, "/s"),
		of("bandwidth", c.BytesPerSecond, c.Limits.GetMaxBandwidth(), size, "/s"),
		of("watches", float64(c.Watches), c.Limits.GetMaxWatches(), humanize.Commaf, ""),
		of("memory", float64(c.MemoryBytes), c.Limits.GetMaxMemory(), size, ""),
	}
}
