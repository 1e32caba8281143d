package advice

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/kverr"
)

func putError(kind error, inDoubt bool, cause error) error {
	return fmt.Errorf("wrapped: %w", &client.Error{Op: "put", Key: "k", Kind: kind, InDoubt: inDoubt, Err: cause})
}

func TestHints(t *testing.T) {
	a := Advisor{Cluster: &admin.Cluster{Target: config.Target{Endpoints: []string{"h:1"}, From: "the flag"}}}
	a.Cluster.Dial = func(context.Context, string) (net.Conn, error) { return nil, errors.New("no such host") }
	sent := &client.Error{Op: "get", Kind: client.ErrUnavailable, Attempts: 3}
	for _, c := range []struct {
		err  error
		want string
	}{
		{putError(client.ErrTimeout, true, nil), "retry the command"},
		{&client.Error{Op: "add", Kind: client.ErrInDoubt, InDoubt: true}, "may apply the command twice"},
		{putError(client.ErrCompacted, false, nil), "kvctl scan --report"},
		{putError(client.ErrCrossSlot, false, nil), "hash tag"},
		{putError(client.ErrNotInitialized, false, nil), "kvctl cluster init"},
		{putError(client.ErrUnavailable, false, nil), "h:1 come from the flag"},
		{sent, "kvctl cluster status"},
		{putError(client.ErrTimeout, false, nil), "--timeout"},
		{fmt.Errorf("x: %w", local.ErrNoCluster), "kvctl local up"},
		{fmt.Errorf("x: %w", local.ErrNoBinary), "make build"},
		{&local.StartError{ExitCode: 3}, "another process uses"},
		{&local.NotReadyError{}, "kvctl local status"},
		{&admin.ActionError{Err: kverr.New(kverr.Unavailable, "3 nodes needed, 1 alive")}, "kvctl cluster status shows which nodes"},
		{putError(client.ErrTimeout, false, errors.New("x")), "no node responded at h:1 (from the flag)"},
		{&client.Error{Op: "get", Kind: client.ErrTimeout, Attempts: 1}, "allow more time"},
		{exit.Usagef("do this", "x"), "do this"},
		{errors.New("x"), ""},
	} {
		if got := a.Hint(c.err); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%v: %q, want %q", c.err, got, c.want)
		}
	}
	a.Cluster.Target = config.Target{Endpoints: []string{"h:1"}, Default: true, Others: []string{"lab", "shop"}}
	if got := a.Hint(putError(client.ErrUnavailable, false, nil)); !strings.Contains(got, "select an existing one with --context: lab, shop") {
		t.Errorf("contexts that nobody has named: %q", got)
	}
	var out bytes.Buffer
	a.complainText(&out, exit.Usagef("h", "a\nb"))
	if want := "error: a\n       b\nhint: h\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}

// The names of errors in JSON: programs rely on them.
func TestErrorsInJSON(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{putError(client.ErrUnavailable, false, kverr.New(kverr.Overloaded, "a <b>")),
			`{"kind":"unavailable","message":"wrapped: put \"k\": unavailable: a <b>","key":"k","in_doubt":false,"exit_code":5}`},
		{putError(client.ErrTimeout, true, nil),
			`{"kind":"outcome_unknown","message":"wrapped: put \"k\": timed out (outcome unknown: it may or may not have been applied)",` +
				`"key":"k","in_doubt":true,"hint":"the write may still be applied later, even if a read does not show it yet; you can retry the command, because writing the same value again is safe","exit_code":7}`},
		{putError(client.ErrTimeout, false, kverr.New(kverr.Unavailable, "no quorum")),
			`{"kind":"unavailable","message":"wrapped: put \"k\": unavailable: no quorum","key":"k","in_doubt":false,"hint":"allow more time with --timeout","exit_code":5}`},
		{putError(client.ErrTooLarge, false, nil), `{"kind":"too_large","message":"wrapped: put \"k\": too large","key":"k","in_doubt":false,"exit_code":2}`},
		{ConditionError(&client.Error{Op: "put", Key: "\xff", Kind: client.ErrConditionFailed, Exists: true, Version: 7, Shard: 3, Node: "n"}, true),
			`{"kind":"condition_failed","message":"put \"\\xff\": condition failed: the key exists with version 7",` +
				`"key_base64":"/w==","exists":true,"version":7,"shard":3,"node":"n","in_doubt":false,"exit_code":13}`},
		{&kverr.Error{Kind: kverr.NoSpace, Message: "full", Shard: 2, Node: "n"},
			`{"kind":"no_space","message":"full","shard":2,"node":"n","in_doubt":false,` +
				`"hint":"kvctl cluster status shows which nodes need disk space; kvctl cluster nodes shows the free space of each","exit_code":12}`},
		{exit.Usagef("h", "x\ny"), `{"kind":"usage","message":"x\ny","in_doubt":false,"hint":"h","exit_code":2}`},
		{exit.ErrInterrupted, `{"kind":"interrupted","message":"interrupted","in_doubt":false,"exit_code":130}`},
		{errors.New("x"), `{"kind":"error","message":"x","in_doubt":false,"exit_code":1}`},
	} {
		var out bytes.Buffer
		a := Advisor{Cluster: &admin.Cluster{}}
		a.complain(t.Context(), &out, true, c.err)
		if got := strings.TrimSuffix(out.String(), "\n"); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
