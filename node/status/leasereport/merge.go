package leasereport

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// MaxLimit is the most entries in a list, which keeps a report well below gRPC's message limit.
const MaxLimit = 1000

// idDigits is how much of a client ID a report shows. That tells holders apart, but is useless as a
// request ID.
const idDigits = 8

// Merge combines the reports of nodes, and keeps at most limit entries in each list.
func Merge(reports []*adminv1.CacheLeasesResponse, limit uint32) *adminv1.CacheLeasesResponse {
	all, prefixes := &adminv1.CacheLeasesResponse{}, make(map[string]*adminv1.LeasePrefix)
	for _, r := range reports {
		all.Holders = append(all.Holders, r.GetHolders()...)
		all.Delays = append(all.Delays, r.GetDelays()...)
		all.Nodes = append(all.Nodes, r.GetNodes()...)
		all.Truncated = all.Truncated || r.GetTruncated()
		for _, p := range r.GetPrefixes() {
			sum := prefixes[string(p.Prefix)]
			if sum == nil {
				sum = &adminv1.LeasePrefix{Prefix: p.Prefix}
				prefixes[string(p.Prefix)] = sum
			}
			sum.Shards += p.Shards
			sum.Holders += p.Holders
			sum.Keys += p.Keys
			sum.KeysIsUpperBound = sum.KeysIsUpperBound || p.KeysIsUpperBound
			sum.GraceUs = max(sum.GraceUs, p.GraceUs)
		}
	}
	all.Prefixes = slices.Collect(maps.Values(prefixes))
	slices.SortFunc(all.Nodes, func(a, b *adminv1.LeaseNode) int { return cmp.Compare(a.Name, b.Name) })
	return ranked(all, limit)
}

// ranked sorts the lists of a report and cuts them to a limit. It also shortens the client IDs.
func ranked(r *adminv1.CacheLeasesResponse, limit uint32) *adminv1.CacheLeasesResponse {
	slices.SortFunc(r.Prefixes, func(a, b *adminv1.LeasePrefix) int {
		return cmp.Or(cmp.Compare(b.Holders, a.Holders), bytes.Compare(a.Prefix, b.Prefix))
	})
	slices.SortFunc(r.Holders, func(a, b *adminv1.LeaseHolder) int {
		return cmp.Or(cmp.Compare(b.WaitingUs, a.WaitingUs), cmp.Compare(b.SlowestAckUs, a.SlowestAckUs),
			cmp.Compare(b.Keys, a.Keys), compareClients(a.Client, b.Client))
	})
	slices.SortFunc(r.Delays, func(a, b *adminv1.LeaseDelay) int {
		return cmp.Or(cmp.Compare(b.TotalUs, a.TotalUs), compareClients(a.Client, b.Client))
	})
	n := int(min(cmp.Or(limit, MaxLimit), MaxLimit))
	r.Truncated = r.Truncated || max(len(r.Prefixes), len(r.Holders), len(r.Delays)) > n
	r.Prefixes, r.Holders, r.Delays = first(r.Prefixes, n), first(r.Holders, n), first(r.Delays, n)
	for _, h := range r.Holders {
		shortenID(h.Client)
	}
	for _, d := range r.Delays {
		shortenID(d.Client)
	}
	return r
}

func shortenID(c *adminv1.LeaseClient) {
	if len(c.GetId()) > idDigits {
		c.Id = c.Id[:idDigits]
	}
}

func compareClients(a, b *adminv1.LeaseClient) int {
	return cmp.Or(cmp.Compare(a.GetId(), b.GetId()), cmp.Compare(a.GetNodeName(), b.GetNodeName()), cmp.Compare(a.GetAddress(), b.GetAddress()))
}

func first[E any](list []E, n int) []E { return list[:min(n, len(list))] }
