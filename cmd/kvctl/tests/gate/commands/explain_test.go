package commands

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestExplainLeavesStandardOutputAlone(t *testing.T) {
	endpoint := listen(t, kvtest.NewServer(t))
	run := func(args string) (code int, stdout, stderr string) {
		var out, errOut bytes.Buffer
		code = cli.Run(t.Context(), cli.System{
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
