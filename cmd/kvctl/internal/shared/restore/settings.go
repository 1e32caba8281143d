package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/shardmap"
)

// restoreSettings adds the saved settings that the cluster has no value for (docs/design/restores.md), and returns
// those that now equal the backup's. It follows the keys, because a lower limit could reject older
// values, and disabled splits would slow the restore down.
func restoreSettings(ctx context.Context, env *cmdenv.Env, saved map[string]string) (map[string]string, error) {
	restored := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(saved)) {
		value := saved[name]
		if name == shardmap.BackupKeysSetting { // see inheritKeys
			continue
		}
		if name == prefixquota.Setting {
			if err := restoreQuotas(ctx, env, value); err != nil {
				return restored, err
			}
			continue
		}
		switch stored, err := addSetting(ctx, env, name, value); {
		case errors.Is(err, kverr.Denied): // another user may have begun the restore
			return restored, errNotPermitted("setting "+name, "--no-settings", err)
		case settingRefused(ctx, err):
			env.Out.Note("warning: the backup sets %q to %q; use kvctl settings set, because this failed: %v", name, value, err)
		case err != nil:
			return restored, err
		case stored != value:
			env.Out.Note("warning: kept the cluster's own value of %s, %s; the backup has %q", name, stored, value)
		default:
			restored[name] = value
			env.Out.Note("restored the setting %s %s", name, value)
		}
	}
	return restored, nil
}

// addSetting stores a value if the cluster has none, and returns the cluster's value.
func addSetting(ctx context.Context, env *cmdenv.Env, name, value string) (string, error) {
	report, err := clusterops.ListSettings(ctx, env, name)
	if err == nil {
		s := report.GetSettings()[0]
		if s.GetClusterValue() != "" {
			return s.GetClusterValue(), nil
		}
		if slices.ContainsFunc(s.GetNodes(), func(n *adminv1.NodeSetting) bool { return n.GetSource() != "default" && n.GetValue() != value }) {
			env.Out.Note("warning: the backup's %s overrides the nodes' own configuration; kvctl settings reset %[1]s undoes that", name)
		}
		_, err = clusterops.StoreSetting(ctx, env, &adminv1.SetSettingRequest{Name: name, Value: value})
	}
	if err != nil {
		return "", fmt.Errorf("restore a setting: %w", err)
	}
	return value, nil
}

// settingRefused reports whether a retry cannot help: the caller lacks the permission, or the cluster
// is too old for the setting.
func settingRefused(ctx context.Context, err error) bool {
	return err != nil && slices.Contains([]int{exit.Unauthenticated, exit.Conflict, exit.Usage}, exit.Code(ctx, err))
}
