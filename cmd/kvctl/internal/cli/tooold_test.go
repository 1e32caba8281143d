package cli

import (
	"context"
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/cluster"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/node"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/settings"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/shardmap"
)

var clusterCommands = cmdtest.Program{cluster.Command, node.Command, settings.Command}

// oldNode serves the newest cluster version that is too old.
type oldNode struct{ cmdtest.Member }

func (oldNode) NodeStatus(context.Context, *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	return &adminv1.NodeStatusResponse{ClusterId: "ours", MapEpoch: 1, StoredLevel: shardmap.OldestLevel - 1}, nil
}

func (oldNode) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	return &adminv1.ClusterStatusResponse{ClusterId: "ours", Level: shardmap.OldestLevel - 1}, nil
}

func TestCommandsSayThatAClusterIsTooOld(t *testing.T) {
	address := cmdtest.ServeAdmin(t, oldNode{})
	for _, command := range []string{"cluster status", "node drain n1", "settings list"} {
		code, printed := clusterCommands.RunAgainst(t, address, strings.Fields(command)...)
		if code != exit.Unavailable || !strings.Contains(printed, feature.WaysForward) || !strings.Contains(printed, "kvctl cluster upgrade shows") {
			t.Errorf("%s exits with %d:\n%s", command, code, printed)
		}
	}
}

func TestClusterUpgradeShowsAClusterThatIsTooOld(t *testing.T) {
	code, printed := clusterCommands.RunAgainst(t, cmdtest.ServeAdmin(t, oldNode{}), "cluster", "upgrade")
	if code != exit.OK {
		t.Errorf("it exits with %d:\n%s", code, printed)
	}
	if !strings.Contains(printed, feature.WaysForward) {
		t.Errorf("it names no way forward:\n%s", printed)
	}
}
