package clusterops

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// ListSettings asks for one setting, or for all if name is empty.
func ListSettings(ctx context.Context, env *cmdenv.Env, name string) (*adminv1.ListSettingsResponse, error) {
	return admin.Call(ctx, env.Member(), admin.Conn.ListSettings, &adminv1.ListSettingsRequest{Name: name})
}

// StoreSetting changes a setting, and warns about the nodes that do not use it.
func StoreSetting(ctx context.Context, env *cmdenv.Env, req *adminv1.SetSettingRequest) (set *adminv1.SetSettingResponse, err error) {
	set, err = admin.Call(ctx, env.SystemLeader(env.TimeoutOr(cmdenv.FailoverTimeout)), admin.Conn.SetSetting, req)
	if err != nil {
		return nil, err
	}
	for _, n := range set.GetMissing() {
		env.Out.Note("warning: %s will apply the change when it reaches the cluster again: %s", output.NodeLabel(n.GetName(), n.GetNodeId()), n.GetReason())
	}
	for _, n := range set.GetSetting().GetNodes() {
		if set.GetSetting().GetClusterValue() != "" && n.GetSource() != "cluster" {
			env.Out.Note("warning: %s keeps the value %s; restart it without --ignore-cluster-settings %s", n.GetNodeName(), n.GetValue(), req.GetName())
		}
	}
	return set, nil
}
