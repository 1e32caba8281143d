package cluster

import (
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/shardmap"
)

func TestUpgradeStatus(t *testing.T) {
	const old, next = shardmap.OldestLevel, shardmap.OldestLevel + 1
	node := func(name string, reachable bool, newest uint32) *adminv1.NodeSummary {
		return &adminv1.NodeSummary{Node: &kvv1.NodeInfo{Id: name, Name: name}, Reachable: reachable, NewestLevel: newest}
	}
	for name, tc := range map[string]struct {
		level    uint32
		nodes    []*adminv1.NodeSummary
		finished bool
		waiting  string
	}{
		"none is upgraded":        {old, []*adminv1.NodeSummary{node("n1", true, old), node("n2", true, old)}, true, ""},
		"one node is upgraded":    {old, []*adminv1.NodeSummary{node("n1", true, next), node("n2", true, old)}, false, "n2 runs an older build"},
		"one does not answer":     {old, []*adminv1.NodeSummary{node("n1", true, next), node("n2", false, 0)}, false, "n2 does not answer"},
		"all wait for the end":    {old, []*adminv1.NodeSummary{node("n1", true, next), node("n2", true, next)}, false, ""},
		"the upgrade was ended":   {next, []*adminv1.NodeSummary{node("n1", true, next), node("n2", true, next)}, true, ""},
		"a newer node came after": {next, []*adminv1.NodeSummary{node("n1", true, next), node("n2", true, next+1)}, false, "n1 runs an older build"},
	} {
		answer := &adminv1.ClusterStatusResponse{Level: tc.level, Nodes: tc.nodes}
		s := upgradeOf(answer)
		if s.Finished != tc.finished || s.waiting() != tc.waiting || admin.Diagnose(answer).Upgrading == tc.finished {
			t.Errorf("%s: finished %t, waiting for %q", name, s.Finished, s.waiting())
		}
		if off := len(s.Off) > 0; off != (tc.level == old && !tc.finished) {
			t.Errorf("%s: off is %q", name, s.Off)
		}
	}
}
