package console

import (
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/prefixquota"
)

// quotaRefresh is long, because each call that needs the permission to grant is audited.
const quotaRefresh = 30 * time.Second

type quotaList struct {
	figure[*adminv1.ListQuotasResponse]
	Rows []quotaRow
}

type quotaRow struct {
	prefixquota.Quota
	Used    uint64
	Evicted int
	Share   meter
	State   badge
}

func quotasPage(r *request) (page, error) {
	var list quotaList
	ask(r, &list.figure, func(ctx context.Context) (*adminv1.ListQuotasResponse, error) {
		return r.opts.Quotas.ListQuotas(ctx, &adminv1.ListQuotasRequest{})
	})()
	for _, u := range list.Value.GetQuotas() {
		q := health.QuotaOf(u.GetQuota())
		state := badge{good, health.QuotaState(u)}
		switch {
		case u.GetExceeded():
			state.Level = bad
		case u.GetIncomplete():
			state.Level = neutral
		case q.Evict && !u.GetNothingToEvict(): // a full cache is normal
		case q.NearlyFull(u.GetUsedBytes()) || q.Exceeded(u.GetUsedBytes()):
			state.Level = warning
		}
		list.Rows = append(list.Rows, quotaRow{q, u.GetUsedBytes(), int(u.GetEvictedKeys()), newMeter(float64(u.GetUsedBytes()), float64(q.Limit)), state})
	}
	return page{template: "quotas", Title: "Quotas", Refresh: quotaRefresh, Data: list}, nil
}
