package shard

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// A lost node of the first release does not find out that the system shard goes on without it,
// so whoever recovers that during an upgrade is told.
func TestRecoveringTheSystemShardInAnUpgradeWarns(t *testing.T) {
	for _, c := range []struct {
		upgrading bool
		shards    []uint64
		warns     bool
	}{
		{true, []uint64{1, 2}, true},
		{true, []uint64{2}, false},
		{false, []uint64{1, 2}, false},
	} {
		var said bytes.Buffer
		noteOlderBuilds(&output.Printer{Stderr: &said}, &health.Report{Upgrading: c.upgrading}, c.shards)
		if got := strings.Contains(said.String(), "move its data directory aside"); got != c.warns {
			t.Errorf("%+v: %q", c, said.String())
		}
	}
}
