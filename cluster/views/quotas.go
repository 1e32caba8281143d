package views

import adminv1 "github.com/ringfort/ringfort/api/admin/v1"

// MergeQuotas returns the most alarming summary. Those of the nodes differ for a few seconds at most, unless
// one is cut off.
func MergeQuotas[A interface{ GetQuotas() *adminv1.QuotaSummary }](answers ...A) (worst *adminv1.QuotaSummary) {
	for _, a := range answers {
		q := a.GetQuotas()
		if q.GetExceeded() > worst.GetExceeded() || q.GetExceeded() == worst.GetExceeded() && q.GetNearlyFull() > worst.GetNearlyFull() {
			worst = q
		}
	}
	return worst
}
