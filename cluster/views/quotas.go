package views

import (
	"cmp"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// MergeQuotas returns the most alarming summary. Those of the nodes differ for a few seconds at most, unless
// one is cut off.
func MergeQuotas[A interface{ GetQuotas() *adminv1.QuotaSummary }](answers ...A) (worst *adminv1.QuotaSummary) {
	var full, nearlyFull []string
	for _, a := range answers {
		q := a.GetQuotas()
		full = append(full, q.GetFullNamespaces()...)
		nearlyFull = append(nearlyFull, q.GetNearlyFullNamespaces()...)
		order := cmp.Or(cmp.Compare(q.GetExceeded(), worst.GetExceeded()), cmp.Compare(q.GetNearlyFull(), worst.GetNearlyFull()),
			cmp.Compare(q.GetEvicting(), worst.GetEvicting()), cmp.Compare(q.GetEvictedKeys(), worst.GetEvictedKeys()))
		if order > 0 {
			worst = q
		}
	}
	return WithNamespaces(worst, full, nearlyFull)
}

const maxNamespaces = 16

// WithNamespaces returns a summary, which may be nil, with the first of these namespaces instead of its own.
func WithNamespaces(q *adminv1.QuotaSummary, full, nearlyFull []string) *adminv1.QuotaSummary {
	if len(full)+len(nearlyFull) == 0 {
		return q
	}
	first := func(names []string) []string {
		names = slices.Compact(slices.Sorted(slices.Values(names)))
		return names[:min(len(names), maxNamespaces)]
	}
	return &adminv1.QuotaSummary{
		Exceeded: q.GetExceeded(), NearlyFull: q.GetNearlyFull(), FullNamespaces: first(full), NearlyFullNamespaces: first(nearlyFull),
		Evicting: q.GetEvicting(), NothingToEvict: q.GetNothingToEvict(), EvictedKeys: q.GetEvictedKeys(),
	}
}
