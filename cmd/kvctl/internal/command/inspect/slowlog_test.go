package inspect

import (
	"context"
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// slowNode is a member of a cluster that returns a fixed report. Without one it lacks the RPC.
type slowNode struct {
	cmdtest.Member
	report *adminv1.SlowRequestsResponse
}

func (n slowNode) SlowRequests(context.Context, *adminv1.SlowRequestsRequest) (*adminv1.SlowRequestsResponse, error) {
	return n.report, nil
}

func TestSlowlogCommand(t *testing.T) {
	none := &adminv1.SlowRequestsResponse{ThresholdUs: 100_000}
	some := &adminv1.SlowRequestsResponse{Requests: []*adminv1.SlowRequest{
		{NodeName: "n1", Key: []byte("\x1b[2J\t\xff"), Timing: &kvv1.Timing{TotalUs: 1_250_000, SyncUs: 1_100_000, QuorumUs: 150_000}},
		{NodeName: "n1", Error: "outcome unknown"},
		{NodeName: "n1", Key: []byte(strings.Repeat("k", 4096))},
	}}
	ranged := &adminv1.SlowRequestsResponse{Requests: []*adminv1.SlowRequest{{Timing: &kvv1.Timing{QueueUs: 4, HoldUs: 2, QuorumUs: 5, CheckUs: 3}}}}
	hash := &adminv1.SlowRequestsResponse{Requests: []*adminv1.SlowRequest{{Operation: "collection", Command: "hset", Key: []byte(storedCart)}}}
	partial := &adminv1.SlowRequestsResponse{Requests: some.Requests, Missing: []*adminv1.MissingNode{{Name: "n2", Reason: "refused"}}}
	for name, tc := range map[string]struct {
		report *adminv1.SlowRequestsResponse
		output string
		code   int
		want   []string
	}{
		"none":            {none, "table", exit.OK, []string{"No requests of 100ms or more"}},
		"none in JSON":    {none, "json", exit.OK, []string{`"complete": true`, `"requests": []`}},
		"disabled":        {&adminv1.SlowRequestsResponse{}, "table", exit.OK, []string{"log is disabled"}},
		"some":            {some, "table", exit.OK, []string{`"\x1b[2J\t\xff"`, "1.10 s", "150.00 ms", "outcome unknown  (hidden)", "k… (4096 bytes)"}},
		"some in JSON":    {some, "json", exit.OK, []string{`"key_base64": "G1sySgn/"`, `"key": null`, `"total_us": 1250000`}},
		"ranges in JSON":  {ranged, "json", exit.OK, []string{`"total_us": 9`, `"hold_us": 2`, `"check_us": 3`}},
		"hash":            {hash, "table", exit.OK, []string{" hset ", " cart (database 7)"}},
		"hash in JSON":    {hash, "json", exit.OK, []string{`"operation": "collection"`, `"key": "cart"`, `"command": "hset"`, `"database": 7`}},
		"partial":         {partial, "table", exit.Unavailable, []string{"(hidden)", "n2 are not included: refused"}},
		"partial in JSON": {partial, "json", exit.Unavailable, []string{`"complete": false`}},
	} {
		code, out := kvctl.RunAgainst(t, cmdtest.ServeAdmin(t, slowNode{cmdtest.Member{Cluster: "c"}, tc.report}), "slowlog", "-o", tc.output)
		if code != tc.code || strings.Contains(out, "\x1b") {
			t.Errorf("%s: exit code %d, want %d:\n%q", name, code, tc.code, out)
		}
		for _, want := range tc.want {
			if !strings.Contains(out, want) {
				t.Errorf("%s: the output lacks %q:\n%s", name, want, out)
			}
		}
	}
}
