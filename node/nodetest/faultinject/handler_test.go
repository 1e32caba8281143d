package faultinject

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/faults"
)

func served(t *testing.T, h http.Handler) (*httptest.Server, *faults.Client) {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s, &faults.Client{Admin: strings.TrimPrefix(s.URL, "http://"), HTTP: s.Client()}
}

func TestTheClientAndTheHandlerAgree(t *testing.T) {
	i := newInjector()
	defer i.Close()
	_, client := served(t, i)
	free := int64(0)
	set := faults.Set{
		Links:        map[string]faults.Link{peer: {HoldOut: true, DelayMS: 5}},
		Disk:         faults.Disk{Scope: faults.ScopeLog, SlowSyncMS: 1, FreeBytes: &free},
		Clock:        faults.Clock{OffsetMS: -5000},
		StallApplyMS: 3, CrashAt: string(failpoint.LogCut),
	}
	for range 2 { // it is idempotent
		r, err := client.Put(t.Context(), set)
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(set, r.Faults); d != "" {
			t.Fatal(d)
		}
	}
	if _, err := client.Put(t.Context(), faults.Set{StallApplyMS: -1}); !errors.Is(err, kverr.Invalid) {
		t.Errorf("a bad set: %v", err)
	}
	r, err := client.Report(t.Context())
	if err != nil || cmp.Diff(set, r.Faults) != "" {
		t.Errorf("a bad set changed something: %+v, %v", r, err)
	}
	if len(r.Failpoints) != len(failpoint.All()) {
		t.Errorf("%d failpoints", len(r.Failpoints))
	}
	if r, err = client.Heal(t.Context()); err != nil || cmp.Diff(faults.Set{}, r.Faults) != "" {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err = client.Reset(t.Context(), peer); err != nil {
		t.Error(err)
	}
	_, off := served(t, http.NotFoundHandler())
	if _, err := off.Report(t.Context()); !errors.Is(err, faults.ErrOff) {
		t.Errorf("without the flag: %v", err)
	}
}

func TestRefusals(t *testing.T) {
	i := newInjector()
	defer i.Close()
	s, _ := served(t, i)
	for _, c := range []struct {
		method, path, body string
		status             int
		says               string
	}{
		{"PUT", "/faults", `{"linkz": {}}`, 400, `unknown field \"linkz\"`},
		{"PUT", "/faults", `{`, 400, "unexpected EOF"},
		{"PUT", "/faults", `{} {}`, 400, "unexpected data after the JSON document"},
		{"PUT", "/faults", `{"links": {"here": {}}}`, 400, "is not a host:port address"},
		{"PUT", "/faults", `{"links": {"localhost:1": {}, "127.0.0.1:1": {}}}`, 400, "are the same"},
		{"PUT", "/faults", `{"links": {"a:1": {"delay_ms": -1}}}`, 400, "delay_ms is -1; it must be between 0 and 60000"},
		{"PUT", "/faults", `{"links": {"a:1": {"drop_percent": 60, "duplicate_percent": 60}}}`, 400, "add up to 120"},
		{"PUT", "/faults", `{"links": {"a:1": {"late_percent": 6}}}`, 400, "must be set together"},
		{"PUT", "/faults", `{"disk": {"fail": "all"}}`, 400, "none, sync or write"},
		{"PUT", "/faults", `{"disk": {"scope": "here"}}`, 400, "all, log or state"},
		{"PUT", "/faults", `{"disk": {"free_bytes": -1}}`, 400, "free_bytes is -1"},
		{"PUT", "/faults", `{"clock": {"drift_ppm": 1e9}}`, 400, "drift_ppm"},
		{"PUT", "/faults", `{"crash_at": "nowhere"}`, 400, `unknown failpoint \"nowhere\"`},
		{"PUT", "/faults", `{"crash_at": "` + strings.Repeat("x", faults.MaxBytes) + `"}`, 413, "too large"},
		{"POST", "/faults", ``, 405, "POST is not allowed"},
		{"GET", "/faults/reset", ``, 405, "GET is not allowed"},
		{"GET", "/faults/else", ``, 404, "/faults/reset"},
	} {
		request := httptest.NewRequest(c.method, s.URL+c.path, strings.NewReader(c.body))
		request.Header.Set("Content-Type", "application/json")
		answer := httptest.NewRecorder()
		i.ServeHTTP(answer, request)
		if answer.Code != c.status || !strings.Contains(answer.Body.String(), c.says) {
			t.Errorf("%s %s %.60s: %d %s, want %d %s", c.method, c.path, c.body, answer.Code, answer.Body, c.status, c.says)
		}
	}
	if d := cmp.Diff(faults.Set{}, i.Report().Faults); d != "" {
		t.Error(d)
	}
}

// A page in a browser on this machine, also one whose name resolves to it, reads and
// changes nothing: not even with requests that a browser sends without asking first.
func TestWebPagesAreRefused(t *testing.T) {
	i := newInjector()
	defer i.Close()
	for _, c := range []struct {
		method, path, host, origin, kind string
		status                           int
	}{
		{"PUT", "/faults", "127.0.0.1:7481", "", "application/json; charset=utf-8", 200},
		{"PUT", "/faults", "[::1]:7481", "", "application/json", 200},
		{"PUT", "/faults", "localhost", "", "application/json", 200},
		{"GET", "/faults", "127.8.9.1", "", "", 200},
		{"GET", "/faults", "[::1]", "", "", 200},
		{"POST", "/faults/reset", "LOCALHOST:7481", "", "", 200},
		{"PUT", "/faults", "127.0.0.1:7481", "", "", 415},
		{"PUT", "/faults", "127.0.0.1:7481", "", "text/plain", 415},
		{"PUT", "/faults", "127.0.0.1:7481", "", "application/x-www-form-urlencoded", 415},
		{"PUT", "/faults", "127.0.0.1:7481", "http://evil.example", "application/json", 403},
		{"PUT", "/faults", "evil.example:7481", "", "application/json", 403},
		{"PUT", "/faults", "10.0.0.1:7481", "", "application/json", 403},
		{"PUT", "/faults", "", "", "application/json", 403},
		{"PUT", "/faults", "localhost.evil.example", "", "application/json", 403},
		{"GET", "/faults", "evil.example:7481", "", "", 403},
		{"POST", "/faults/reset", "127.0.0.1:7481", "null", "", 403},
		{"POST", "/faults/reset", "evil.example:7481", "", "", 403},
	} {
		request := httptest.NewRequest(c.method, "http://x"+c.path, strings.NewReader(`{"stall_apply_ms": 1}`))
		request.Host = c.host
		for name, value := range map[string]string{"Origin": c.origin, "Content-Type": c.kind} {
			if value != "" {
				request.Header.Set(name, value)
			}
		}
		if err := i.Put(faults.Set{}); err != nil {
			t.Fatal(err)
		}
		answer := httptest.NewRecorder()
		i.ServeHTTP(answer, request)
		if answer.Code != c.status {
			t.Errorf("%+v: %d %s", c, answer.Code, answer.Body)
		}
		if struck := i.Report().Faults.StallApplyMS != 0; struck != (c.method == "PUT" && c.status == 200) {
			t.Errorf("%+v: changed %t", c, struck)
		}
	}
}
