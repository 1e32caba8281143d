package adminhttp

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ringfort/ringfort/internal/hostnames"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
)

// ask passes a request to the handler of a secure node, without a network.
func ask(from, host, path string, permitted bool) *httptest.ResponseRecorder {
	says := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) }
	}
	mux := newMux(Options{
		Admit: func(_ *http.Request, right access.Right) error {
			if permitted || right == access.Anybody {
				return nil
			}
			return kverr.New(kverr.Unauthenticated, "no")
		},
		Permits:   func(*http.Request, access.Right) bool { return permitted },
		Hosts:     hostnames.New([]string{"allowed.test"}),
		Certifies: func(name string) bool { return name == "certified.test" },
		Readiness: func() Readiness { return Readiness{Ready: true} },
		Metrics:   says("named"), AnonymousMetrics: says("anonymous"), Faults: says("faults"),
	})
	r, answer := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
	r.RemoteAddr, r.Host = from, host
	mux.ServeHTTP(answer, r)
	return answer
}

func TestLoopbackReadsOnlyAnonymousMetricsWithoutCredentials(t *testing.T) {
	for _, from := range []string{"127.0.0.1:9", "[::1]:9"} {
		if body := ask(from, "localhost", "/metrics", false).Body.String(); body != "anonymous" {
			t.Errorf("%s without credentials got %q", from, body)
		}
		if body := ask(from, "localhost", "/metrics", true).Body.String(); body != "named" {
			t.Errorf("%s with credentials got %q", from, body)
		}
		for _, path := range []string{"/debug/pprof/heap", "/debug/pprof/cmdline", "/faults"} {
			if code := ask(from, "localhost", path, false).Code; code != http.StatusUnauthorized {
				t.Errorf("%s from %s: status %d", path, from, code)
			}
		}
	}
	if code := ask("192.0.2.1:9", "localhost", "/metrics", false).Code; code != http.StatusUnauthorized {
		t.Errorf("another machine got the status %d", code)
	}
}

func TestOnlyProbesMayNameAnyHost(t *testing.T) {
	const local, foreign = "127.0.0.1:9", "rebound.test:7481"
	for _, path := range []string{"/metrics", "/readyz?verbose", "/debug/pprof/cmdline"} {
		if code := ask(local, foreign, path, true).Code; code != http.StatusForbidden {
			t.Errorf("%s for a foreign host: status %d", path, code)
		}
		for _, host := range []string{"", "localhost:7481", "192.0.2.1:7481", "[::1]:7481", "Allowed.test.:7481", "certified.test"} {
			if code := ask(local, host, path, true).Code; code != http.StatusOK {
				t.Errorf("%s for %q: status %d", path, host, code)
			}
		}
	}
	for _, path := range []string{"/healthz", "/readyz?caught-up&serving", "/primary", "/shards"} {
		if code := ask(local, foreign, path, false).Code; code != http.StatusOK {
			t.Errorf("the probe %s: status %d", path, code)
		}
	}
	if body := ask(local, foreign, "/shards", true).Body.String(); body != "" {
		t.Errorf("/shards shows a foreign host %q", body)
	}
}
