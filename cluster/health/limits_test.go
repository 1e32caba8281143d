package health

import (
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestRefusalsAtALimitAreWarnings(t *testing.T) {
	node := &adminv1.NodeSummary{Reachable: true, RefusedScans: "limit of 64", RefusedWatches: "limit of 200000", RefusedCommands: "EVAL"}
	var found []string
	for _, p := range Diagnose(&adminv1.ClusterStatusResponse{Nodes: []*adminv1.NodeSummary{node}}, time.Time{}).Warnings {
		if p.Code == LimitReached {
			found = append(found, p.What)
		}
	}
	if len(found) != 3 || !strings.HasSuffix(found[2], "too large, most recently EVAL") ||
		!strings.HasSuffix(found[0], "scans in the last minute: limit of 64") || !strings.HasSuffix(found[1], "limit of 200000") {
		t.Errorf("the warnings are %q", found)
	}
}
