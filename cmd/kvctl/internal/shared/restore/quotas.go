package restore

import (
	"context"
	"errors"
	"fmt"

	"github.com/dustin/go-humanize"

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
		size := humanize.IBytes(q.Limit)
		req := &adminv1.SetQuotaRequest{Quota: health.QuotaMessage(q), IfAbsent: true}
		set, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout)), admin.Conn.SetQuota, req)
		switch own := set.GetPreviousLimitBytes(); {
		case errors.Is(err, kverr.Denied): // another user may have begun the restore
			return errNotPermitted("quotas", "--no-settings", err)
		case settingRefused(ctx, err):
			env.Out.Note("warning: the backup has a quota of %s for %s; use kvctl quota set, because this failed: %v", size, q.Scope, err)
		case err != nil:
			return fmt.Errorf("restore a quota: %w", err)
		case own != 0 && own != q.Limit:
			env.Out.Note("warning: kept the cluster's own quota of %s for %s; the backup has %s", humanize.IBytes(own), q.Scope, size)
		default:
			env.Out.Note("restored the quota of %s for %s", size, q.Scope)
		}
	}
	return nil
}
