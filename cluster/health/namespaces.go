package health

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// NamespaceNearlyFull reports whether an etcd namespace uses at least 90 % of its quota, which is 0 for none.
func NamespaceNearlyFull(used, quota int64) bool { return quota > 0 && used >= quota-quota/10 }

// NamespaceState describes an etcd namespace in a word, for kvctl and the console.
func NamespaceState(n *adminv1.Namespace) string {
	return strings.ToLower(strings.TrimPrefix(n.GetState().String(), "NAMESPACE_STATE_"))
}

func (s *Report) namespaceProblems() (all []Problem) {
	subject := func(names []string) string {
		return fmt.Sprintf("the etcd %s %s %s", english.PluralWord(len(names), "namespace", ""), english.WordSeries(names, "and"),
			english.PluralWord(len(names), "is", "are"))
	}
	const hint = "kvctl namespace list shows all sizes; compact old revisions, or change the quota or the retention with kvctl namespace limit"
	if names := s.quotas.GetFullNamespaces(); len(names) > 0 {
		all = append(all, Problem{Code: QuotaExceeded, What: subject(names) + " full, so puts and new leases there are refused", Hint: hint})
	}
	if names := s.quotas.GetNearlyFullNamespaces(); len(names) > 0 {
		all = append(all, Problem{Code: QuotaNearlyFull, What: subject(names) + " at least 90 % full", Hint: hint})
	}
	return all
}
