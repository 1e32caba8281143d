package cluster

import (
	"slices"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
)

func TestUpgradeStatus(t *testing.T) {
	node := func(name string, reachable bool, newest uint32) *adminv1.NodeSummary {
		return &adminv1.NodeSummary{Node: &kvv1.NodeInfo{Id: name, Name: name}, Reachable: reachable, NewestLevel: newest}
	}
	for name, tc := range map[string]struct {
		level    uint32
		nodes    []*adminv1.NodeSummary
		finished bool
		waiting  string
	}{
		"an older node answers":   {0, []*adminv1.NodeSummary{node("n1", true, 0), node("n2", true, 0)}, true, ""},
		"one node is upgraded":    {1, []*adminv1.NodeSummary{node("n1", true, 2), node("n2", true, 0)}, false, "n2 runs an older build"},
		"one does not answer":     {1, []*adminv1.NodeSummary{node("n1", true, 2), node("n2", false, 0)}, false, "n2 does not answer"},
		"all wait for the end":    {1, []*adminv1.NodeSummary{node("n1", true, 2), node("n2", true, 2)}, false, ""},
		"the upgrade was ended":   {2, []*adminv1.NodeSummary{node("n1", true, 2), node("n2", true, 2)}, true, ""},
		"a newer node came after": {2, []*adminv1.NodeSummary{node("n1", true, 2), node("n2", true, 3)}, false, "n1 runs an older build"},
	} {
		answer := &adminv1.ClusterStatusResponse{Level: tc.level, Nodes: tc.nodes}
		s := upgradeOf(answer)
		if s.Finished != tc.finished || s.waiting() != tc.waiting || admin.Diagnose(answer).Upgrading == tc.finished {
			t.Errorf("%s: finished %t, waiting for %q", name, s.Finished, s.waiting())
		}
		if off := slices.Contains(s.Off, "splitting shards"); off != (tc.level == 1) {
			t.Errorf("%s: off is %q", name, s.Off)
		}
	}
}
