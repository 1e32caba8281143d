package backups

import (
	"context"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
)

// ClusterKeys returns the public keys that encrypt the cluster's backups, or "" if it has none.
func ClusterKeys(ctx context.Context, from admin.Route) (string, error) {
	answer, err := admin.Call(ctx, from, admin.Conn.GetBackupKeys, &adminv1.GetBackupKeysRequest{})
	return answer.GetToKey(), err
}

// StoreKeys replaces the cluster's keys, and returns those that it then uses.
func StoreKeys(ctx context.Context, env *cmdenv.Env, toKey string) (string, error) {
	leader := env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout))
	answer, err := admin.Call(ctx, leader, admin.Conn.SetBackupKeys, &adminv1.SetBackupKeysRequest{ToKey: toKey})
	if err != nil {
		return "", fmt.Errorf("store the cluster's backup keys: %w", err)
	}
	return answer.GetToKey(), nil
}
