package adminhttp

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"testing"

	"github.com/ringfort/ringfort/internal/hostnames"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
)

// Every route asks for its right before it serves. A mux does not tell its patterns, so the source does.
func TestA1_EveryRouteHasARight(t *testing.T) {
	rights := map[string]access.Right{
		"/": access.Anybody, "/healthz": access.Anybody, "/readyz": access.Anybody, "/shards": access.Anybody,
		"/primary": access.Anybody, "/metrics": access.View, "/faults": access.Operate, "/faults/": access.Operate,
		"/debug/pprof/": access.Operate, "/debug/pprof/cmdline": access.Operate, "/debug/pprof/profile": access.Operate,
		"/debug/pprof/symbol": access.Operate, "/debug/pprof/trace": access.Operate,
		"/v1/": access.Anybody, "/ui/": access.Anybody,
	}
	source, err := os.ReadFile("mux.go")
	if err != nil {
		t.Fatal(err)
	}
	routes := regexp.MustCompile(`"(?:([A-Z]+) )?(/[^"{]*)[^"]*"`).FindAllStringSubmatch(string(source), -1)
	if len(routes) != len(rights) {
		t.Errorf("%d routes, and rights for %d", len(routes), len(rights))
	}
	for _, route := range routes {
		asked, answer := access.None, httptest.NewRecorder()
		newMux(Options{Hosts: hostnames.New([]string{"example.com"}), Metrics: http.NotFoundHandler(), Faults: http.NotFoundHandler(), Admit: func(_ *http.Request, right access.Right) error {
			asked = right
			return kverr.New(kverr.Denied, "no")
		}}).ServeHTTP(answer, httptest.NewRequest(route[1], route[2], nil))
		if want := rights[route[2]]; asked != want || answer.Code != http.StatusForbidden {
			t.Errorf("%s asks for the right %q, want %q; who lacks it gets %d", route[0], asked, want, answer.Code)
		}
	}
}
