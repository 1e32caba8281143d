package slowlog

import (
	"cmp"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// DefaultLimit is how many requests a report has if the caller names no limit. No report has more
// than Capacity.
const DefaultLimit = 100

func effectiveLimit(limit uint32) int { return int(min(cmp.Or(limit, DefaultLimit), Capacity)) }

// Merge combines the reports of several nodes into one with their newest requests.
func Merge(reports []*adminv1.SlowRequestsResponse, limit uint32) *adminv1.SlowRequestsResponse {
	all := new(adminv1.SlowRequestsResponse)
	for _, report := range reports {
		all.Requests = append(all.Requests, report.GetRequests()...)
		all.Missing = append(all.Missing, report.GetMissing()...)
	}
	slices.SortStableFunc(all.Requests, func(a, b *adminv1.SlowRequest) int { return cmp.Compare(b.GetUnixUs(), a.GetUnixUs()) })
	all.Requests = all.Requests[:min(len(all.Requests), effectiveLimit(limit))]
	return all
}

// HideKeys removes the keys for which mayRead is false.
func HideKeys(requests []*adminv1.SlowRequest, mayRead func(key []byte) bool) {
	for _, r := range requests {
		if !mayRead(r.Key) {
			r.Key = nil
		}
	}
}
