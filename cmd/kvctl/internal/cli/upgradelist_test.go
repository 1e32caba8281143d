package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestTheUpgradeListsWhatEachLevelEnables(t *testing.T) {
	for level := shardmap.FirstLevel + 1; level <= shardmap.NewestLevel; level++ {
		if len(offBelow[uint32(level)]) == 0 {
			t.Errorf("level %d enables nothing", level)
		}
	}
	for feature, level := range map[string]uint32{
		"cache leases": shardmap.LeaseLevel, "cross-shard transactions": shardmap.TxnLevel, "HTTP and Redis ports": shardmap.PortsLevel,
		"request IDs": shardmap.IsolationLevel, "resetting watches": shardmap.HistoryLevel, "cursors": shardmap.CursorLevel,
		"cordons": shardmap.CordonLevel, "ephemeral keys": shardmap.EphemeralLevel,
	} {
		if !slices.ContainsFunc(offBelow[level], func(text string) bool { return strings.Contains(text, feature) }) {
			t.Errorf("level %d does not list %s", level, feature)
		}
	}
}
