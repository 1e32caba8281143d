package restore

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/accesstable"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/shardmap"
)

// checkPermissions fails before a full restore has closed the cluster if the user could restore the keys, but
// not the settings, quotas or users that follow them. It tests each permission with a call that only reads.
func (f Flags) checkPermissions(ctx context.Context, env *cmdenv.Env, source *Source) error {
	if f.noSettings && f.noAccess {
		return nil
	}
	_, denial := accesstable.Get(ctx, env)
	if !errors.Is(denial, kverr.Denied) { // the grant permission includes all others
		return nil
	}
	if !f.noSettings {
		if err := checkSettings(ctx, env, source.Past.SettingsToRestore(), denial); err != nil {
			return err
		}
	}
	if f.noAccess {
		return nil
	}
	return requireSameAccess(ctx, env, source, denial)
}

// checkSettings is for a user without the grant permission, who cannot even see the cluster's quotas.
func checkSettings(ctx context.Context, env *cmdenv.Env, saved map[string]string, denial error) error {
	if saved[prefixquota.Setting] != "" {
		return errNotPermitted("quotas", "--no-settings", denial)
	}
	report, err := clusterops.ListSettings(ctx, env, "")
	if err != nil {
		return err
	}
	for _, s := range report.GetSettings() {
		if s.GetName() == shardmap.BackupKeysSetting || saved[s.GetName()] == "" || s.GetClusterValue() != "" {
			continue
		}
		// Like a change of a setting, asking for the log level needs the operate permission.
		if _, err := admin.Call(ctx, env.Member(), admin.Conn.LogLevel, &adminv1.LogLevelRequest{}); errors.Is(err, kverr.Denied) {
			return errNotPermitted("setting "+s.GetName(), "--no-settings", err)
		}
		break
	}
	return nil
}

// requireSameAccess is for a user without the grant permission. It fails unless the cluster already has the users,
// roles and access mode that a restore would give it.
func requireSameAccess(ctx context.Context, env *cmdenv.Env, source *Source, denial error) error {
	saved, err := source.newestAccess(ctx)
	if errors.Is(err, backup.ErrNoAccess) {
		return nil
	}
	if err != nil {
		return err
	}
	held, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout)), admin.Conn.ReadAccess, &adminv1.ReadAccessRequest{})
	if err != nil {
		return err
	}
	table := held.GetTable()
	mergeAccess(table, new(adminv1.AccessTable)) // sorts it, as any merge does
	merged := proto.CloneOf(table)
	mergeAccess(merged, saved)
	if !proto.Equal(merged, table) {
		return errNotPermitted("users and roles", "--no-access", denial)
	}
	return nil
}

func errNotPermitted(what, flag string, denial error) error {
	return &exit.Error{Code: exit.Unauthenticated, Err: fmt.Errorf("cannot restore the backup's %s: %w", what, denial),
		Hint: "restore as root, or add " + flag + " to leave that out"}
}
