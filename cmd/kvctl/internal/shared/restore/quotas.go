package restore

import (
	"context"
	"errors"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
)

// restoreQuotas adds each saved storage quota for whose prefix the cluster has none.
func restoreQuotas(ctx context.Context, env *cmdenv.Env, setting string) error {
	saved, err := prefixquota.Decode(setting)
	if err != nil {
		env.Out.Note("warning: the backup's storage quotas were not restored; use kvctl quota set: %v", err)
		return nil
	}
	for _, q := range saved.Quotas() {
		size := q.Describe()
		req := &adminv1.SetQuotaRequest{Quota: health.QuotaMessage(q), IfAbsent: true}
		set, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout)), admin.SetQuota, req)
		own := prefixquota.Quota{Scope: q.Scope, Limit: set.GetPreviousLimitBytes(), Evict: set.GetPreviousEvict()}
		switch {
		case errors.Is(err, kverr.Denied): // another user may have begun the restore
			return errNotPermitted("quotas", "--no-settings", err)
		case settingRefused(ctx, err):
			env.Out.Note("warning: the backup has a quota of %s for %s; use kvctl quota set, because this failed: %v", size, q.Scope, err)
		case err != nil:
			return fmt.Errorf("restore a quota: %w", err)
		case own.Limit != 0 && own != q:
			env.Out.Note("warning: kept the cluster's own quota of %s for %s; the backup has %s", own.Describe(), q.Scope, size)
		default:
			env.Out.Note("restored the quota of %s for %s", size, q.Scope)
		}
	}
	return nil
}
