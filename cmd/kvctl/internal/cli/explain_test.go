package cli

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestExplainLeavesStandardOutputAlone(t *testing.T) {
	endpoint := listen(t, kvtest.NewServer(t))
	run := func(args string) (code int, stdout, stderr string) {
		var out, errOut bytes.Buffer
		code = Run(t.Context(), System{
			Args:   append(strings.Fields(args), "--explain", "--endpoints", endpoint, "--timeout", cmdtest.LongTimeout),
			Stdout: &out, Stderr: &errOut, Getenv: func(string) string { return "" },
		})
		return code, out.String(), errOut.String()
	}
	for _, tc := range []struct {
		args           string
		code           int
		stdout, stderr string
	}{
		{"put k v", exit.OK, "OK\n", "\n  sync "},
		{"get k", exit.OK, "v\n", "served by leader, 1 attempt\n"},
		{"get k -o raw", exit.OK, "v", "Route: slot "},
		{"get none -o json", exit.NotFound, "", "\n  quorum "},
		{"put k v --if-absent", exit.Condition, "", "\n  apply "},
		{"get a b", exit.Usage, "", "requires a single key"},
		{"get a --prefix", exit.Usage, "", "requires a single key"},
	} {
		if code, stdout, stderr := run(tc.args); code != tc.code || stdout != tc.stdout || !strings.Contains(stderr, tc.stderr) {
			t.Errorf("%s: exit code %d, output %q, and on standard error:\n%s", tc.args, code, stdout, stderr)
		}
	}
	for _, args := range []string{"put k v -o ndjson", "get k -o ndjson"} {
		if _, stdout, stderr := run(args); !strings.Contains(stdout, `"explain":{"slot":`) || !strings.Contains(stdout, `"stages":{`) || stderr != "" {
			t.Errorf("%s: output %q, and on standard error:\n%s", args, stdout, stderr)
		}
	}
}

func TestExplanationText(t *testing.T) {
	const ms = time.Millisecond
	e := client.Explanation{
		Slot: 866, Shard: 2, Node: "id", NodeName: "n1", By: client.ServedByLeader, Attempts: 2, Total: 20 * ms, RoundTrip: 12 * ms,
		Stages: &client.Stages{Queue: ms, Sync: 6 * ms, Quorum: 2 * ms, Apply: ms},
	}
	check := func(want string) {
		t.Helper()
		if got := explanationText(e, true); !strings.HasSuffix(got, want) {
			t.Errorf("got\n%s\nwant it to end with\n%s", got, want)
		}
	}
	check(`Route: slot 866, shard 2, node n1, served by leader, 2 attempts
Time:  20.00 ms
  client      8.00 ms   40%  connecting, other attempts and pauses between them
  network     2.00 ms   10%  to the node and back
  queue       1.00 ms    5%  waiting to be proposed
  lease             -    0%  waiting for cache leases to be revoked
  sync        6.00 ms   30%  the leader syncing its log
  quorum      2.00 ms   10%  waiting for a majority to have the write
  apply       1.00 ms    5%  applying the write`)
	e.Attempts, e.Total = 10, time.Second
	check("see kvctl slowlog and kvctl cluster status.")
	e.Total, e.Stages = 20*ms, nil
	check("12.00 ms   60%  the round trip, including the time on the node\nThe node runs a version that reports no stages.")
	e.RoundTrip = 0
	check("kvctl slowlog may show where it waited.")
}
