package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestSlowSyncsAreReportedWhenElectionsKeepFailing(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*response)
		want   string
	}{
		"all running":    {func(*response) {}, "300 ms on n1, 1200 ms on n3"},
		"one node down":  {func(r *response) { r.Nodes[0].Reachable = false }, "1200 ms on n3"},
		"no quorum":      {func(r *response) { r.Nodes[0].Reachable, r.Nodes[1].Reachable = false, false }, ""},
		"fresh election": {func(r *response) { r.Shards[0].NoQuorumUs = 1e6 }, ""},
		"elected":        {func(r *response) { r.Shards[0].LeaderNode, r.Shards[0].NoQuorumUs = "id1", 0 }, ""},
		"no disk report": {func(r *response) { r.Nodes[0].Disk, r.Nodes[2].Disk = nil, nil }, ""},
	} {
		r := healthy()
		r.Shards[0].LeaderNode, r.Shards[0].Ready, r.Shards[0].NoQuorumUs = "", false, 5e6
		for i, sync := range []uint64{300e3, 2e3, 1200e3, 900e3} { // n4 has no replica
			r.Nodes[i].Disk = &adminv1.DiskUsage{SyncUs: sync}
		}
		tc.change(r)
		problems, got := Diagnose(r, time.Time{}).Problems, ""
		if i := slices.IndexFunc(problems, func(p Problem) bool { return p.Code == DiskSlow }); i >= 0 {
			_, got, _ = strings.Cut(problems[i].What, "a sync takes ")
		}
		if got != tc.want {
			t.Errorf("%s: a sync takes %q; want %q", name, got, tc.want)
		}
	}
}

func TestANodeThatWaitsOutAStallIsNotSaidToExit(t *testing.T) {
	r := healthy()
	r.Nodes[0].Disk = &adminv1.DiskUsage{WaitsOutStall: true}
	problems := Diagnose(r, time.Time{}).Problems
	if len(problems) != 1 || problems[0].Code != DiskStalled || !strings.Contains(problems[0].Hint, "keeps running") {
		t.Errorf("%+v", problems)
	}
}
