package lockenv

import (
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/text/kvjson"
)

func TestFenceRefusesAnOuterLockThatItCannotCheck(t *testing.T) {
	const inner = "cluster=a&database=0"
	for outer, refused := range map[string]bool{inner: false, "cluster=a&database=1": true, "cluster=b&database=0": true} {
		variables := map[string]string{
			envLockKey: "inner", envLockValue: "holder 2", envLockFlags: inner,
			envLockOuter: url.Values{"key": {"outer"}, "value": {"holder 1"}, "flags": {outer}}.Encode(),
		}
		env := &cmdenv.Env{Getenv: func(name string) string { return variables[name] }, Out: &output.Printer{Stderr: io.Discard}}
		keys, err := Fence(env, new(kvjson.Txn))
		switch {
		case refused && (err == nil || !strings.Contains(err.Error(), `"outer"`)):
			t.Errorf("%s: guarded by %q with the error %v, want a refusal", outer, keys, err)
		case !refused && (err != nil || len(keys) != 2):
			t.Errorf("%s: guarded by %q with the error %v, want both locks", outer, keys, err)
		}
	}
}
