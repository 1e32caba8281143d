package inspect

import (
	"context"
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/tests/manual"
)

// leasingNode is a member of a cluster that returns a fixed report. Without one it lacks the RPC.
type leasingNode struct {
	adminv1.UnimplementedAdminServer
	report *adminv1.CacheLeasesResponse
}

func (leasingNode) NodeStatus(context.Context, *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	return &adminv1.NodeStatusResponse{ClusterId: "c"}, nil
}

func (n leasingNode) CacheLeases(context.Context, *adminv1.CacheLeasesRequest) (*adminv1.CacheLeasesResponse, error) {
	return n.report, nil
}

func TestCacheCommand(t *testing.T) {
	partial := &adminv1.CacheLeasesResponse{Enabled: true, Nodes: []*adminv1.LeaseNode{{Name: "n1"}, {Name: "n2", Error: "refused"}}}
	unprintable := &adminv1.CacheLeasesResponse{
		Enabled: true, Truncated: true, Nodes: []*adminv1.LeaseNode{{Name: "n1", Holders: 1}},
		Prefixes: []*adminv1.LeasePrefix{{Prefix: []byte("\x1b[2J\xff"), Keys: 7, KeysIsUpperBound: true}},
		Holders:  []*adminv1.LeaseHolder{{Client: &adminv1.LeaseClient{User: "a\tb\n"}, WaitingUs: 1_100_000}},
	}
	for name, tc := range map[string]struct {
		report *adminv1.CacheLeasesResponse
		output string
		code   int
		want   []string
	}{
		"none":             {&adminv1.CacheLeasesResponse{Enabled: true}, "table", exit.OK, []string{"No client holds a cache lease.\n"}},
		"none in JSON":     {&adminv1.CacheLeasesResponse{Enabled: true}, "json", exit.OK, []string{`"complete": true`, `"holders": []`}},
		"partial":          {partial, "table", exit.Unavailable, []string{"on the nodes that responded", "n2 are not included: refused"}},
		"partial in JSON":  {partial, "json", exit.Unavailable, []string{`"complete": false`, `"error": "refused"`}},
		"unprintable":      {unprintable, "table", exit.OK, []string{`"\x1b[2J\xff"`, `"a\tb\n"`, "<=7", "1.10 s", "--limit"}},
		"not text in JSON": {unprintable, "json", exit.OK, []string{`"prefix_base64": "G1sySv8="`, `"truncated": true`}},
	} {
		code, out := kvctl.RunAgainst(t, cmdtest.ServeAdmin(t, leasingNode{report: tc.report}), "cache", "-o", tc.output)
		if code != tc.code {
			t.Errorf("%s: exit code %d, want %d:\n%s", name, code, tc.code, out)
		}
		for _, want := range tc.want {
			if !strings.Contains(out, want) {
				t.Errorf("%s: the output lacks %q:\n%s", name, want, out)
			}
		}
	}
}

func TestTheManualShowsTheDelaysOfAHolder(t *testing.T) {
	holder := &adminv1.LeaseClient{Id: "b942359c", User: "shop", Address: "127.0.0.1:59564", NodeName: "n1"}
	report := &adminv1.CacheLeasesResponse{
		Enabled: true,
		Nodes:   []*adminv1.LeaseNode{{Name: "n1"}},
		Delays: []*adminv1.LeaseDelay{
			{Client: holder, Count: 1, Expired: 1, TotalUs: 1_150_000, LongestUs: 1_150_000, AgeUs: 1_000_000},
		},
	}
	_, out := kvctl.RunAgainst(t, cmdtest.ServeAdmin(t, leasingNode{report: report}), "cache")
	if err := manual.Check("cache-delays", out); err != nil {
		t.Error(err)
	}
}
