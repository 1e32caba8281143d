package cli

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/cluster"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/command/shard"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// Nodes that restart without their disks cannot join while the system shard is lost.
func TestAnEmptyNodeDoesNotHideTheCluster(t *testing.T) {
	kvctl := cmdtest.Program{cluster.Command, backup.Command, shard.Command}
	empty, member := cmdtest.ServeAdmin(t, cmdtest.Member{}), cmdtest.ServeAdmin(t, cmdtest.Member{Cluster: "c0ffee"})
	if _, out := kvctl.RunAgainst(t, empty+","+member, "cluster", "status"); !strings.Contains(out, "c0ffee") {
		t.Errorf("with a member among the endpoints: %s", out)
	}
	if _, out := kvctl.RunAgainst(t, empty, "cluster", "status"); !strings.Contains(out, "not formed yet") {
		t.Errorf("without one: %s", out)
	}
	if code, out := kvctl.RunAgainst(t, empty, "backup", "schedule", "show"); code != exit.Unavailable {
		t.Errorf("backup schedule show without a member: exit code %d: %s", code, out)
	}
	if code, out := kvctl.RunAgainst(t, empty, "shard", "recover"); code == exit.OK || !strings.Contains(out, "use another endpoint") {
		t.Errorf("shard recover without a shard map: exit code %d: %s", code, out)
	}
}
