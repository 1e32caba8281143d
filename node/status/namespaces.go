package status

import (
	"cmp"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/node/status/metrics"
	"github.com/ringfort/ringfort/raftstore/views/census"
)

// quotaSummary covers the storage quotas, and those of the namespaces that this node leads.
func (rep *Reporter) quotaSummary() *adminv1.QuotaSummary {
	var full, nearlyFull []string
	for _, n := range rep.o.Namespaces() {
		quota := prefixquota.Quota{Limit: uint64(n.Limits.MaxBytes)}
		if n.Full() {
			full = append(full, n.Name)
		} else if quota.Limit > 0 && quota.NearlyFull(uint64(n.Bytes)) {
			nearlyFull = append(nearlyFull, n.Name)
		}
	}
	return views.WithNamespaces(rep.o.Quotas.Summary(), full, nearlyFull)
}

// namespaceFacts prefers the namespaces that are closest to their quotas, and then the largest.
func namespaceFacts(all []census.Namespace) (facts []metrics.Namespace) {
	for _, n := range all {
		facts = append(facts, metrics.Namespace{Name: n.Name, Revision: n.Revision, Keys: n.Keys, Leases: n.Leases, Bytes: n.Bytes, Quota: n.Limits.MaxBytes})
	}
	share := func(n metrics.Namespace) float64 {
		if n.Quota == 0 {
			return 0
		}
		return float64(n.Bytes) / float64(n.Quota)
	}
	slices.SortFunc(facts, func(a, b metrics.Namespace) int {
		return cmp.Or(cmp.Compare(share(b), share(a)), cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
	})
	// During a split, two leaders may briefly have one namespace, and a repeated series fails the whole scrape.
	seen := make(map[string]bool)
	facts = slices.DeleteFunc(facts, func(n metrics.Namespace) bool {
		repeated := seen[n.Name]
		seen[n.Name] = true
		return repeated
	})
	return facts[:min(len(facts), metrics.MaxNamespaces)]
}
