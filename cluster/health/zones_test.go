package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// In each case, n4 has one byte less room than the replica of n1 needs, until the change.
func TestZoneWarnings(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(r *response, n4 *adminv1.NodeSummary)
		want   string
	}{
		"no room": {func(*response, *adminv1.NodeSummary) {},
			"zone_capacity [id1] losing n1 would fill the other disks of zone a: they would have to take 60 GiB of replicas"},
		"just enough room":    {func(_ *response, n4 *adminv1.NodeSummary) { *n4.Disk.FreeBytes++ }, ""},
		"unknown disk":        {func(_ *response, n4 *adminv1.NodeSummary) { n4.Disk = nil }, ""},
		"drained neighbor":    {func(_ *response, n4 *adminv1.NodeSummary) { n4.Node.Draining = true }, ""},
		"one node per zone":   {func(_ *response, n4 *adminv1.NodeSummary) { n4.Node.Zone = "d" }, ""},
		"size before a split": {func(r *response, _ *adminv1.NodeSummary) { r.Shards[0].Record.ArcEpoch++ }, ""},
		"forgotten zone": {func(_ *response, n4 *adminv1.NodeSummary) { n4.Node.Zone = "" },
			"zone_missing [id4] --zone is set on some nodes but not on n4"},
		"drained node without a zone": {func(_ *response, n4 *adminv1.NodeSummary) {
			n4.Node.Zone = ""
			n4.Node.Draining = true
		}, ""},
		"no zones": {func(r *response, _ *adminv1.NodeSummary) {
			for _, n := range r.Nodes {
				n.Node.Zone = ""
			}
		}, ""},
	} {
		r := healthy()
		r.Shards[0].Replicas[1].DataBytes = new(uint64(60 << 30))
		r.Nodes[3].Disk = &adminv1.DiskUsage{TotalBytes: 100 << 30, LowBytes: 1 << 30, FreeBytes: new(uint64(61<<30 - 1))}
		tc.change(r, r.Nodes[3])
		report := Diagnose(r, time.Time{})
		got := ""
		for _, p := range report.Warnings {
			got += fmt.Sprintln(p.Code, p.Nodes, p.What)
		}
		if !report.Healthy || !strings.HasPrefix(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%s: got %q with the errors %v, want %q", name, got, report.Problems, tc.want)
		}
	}
}

func TestZoneSummary(t *testing.T) {
	r := healthy()
	r.Nodes[1].Node.Zone = ""
	if got := Diagnose(r, time.Time{}).ZoneSummary(); got != "a (n1, n4), c (n3), no zone (n2)" {
		t.Errorf("got %q", got)
	}
	r.Nodes = r.Nodes[1:2]
	if got := Diagnose(r, time.Time{}).ZoneSummary(); got != "" {
		t.Errorf("got %q without zones", got)
	}
}
