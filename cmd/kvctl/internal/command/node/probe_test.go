package node

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	nodeconfig "github.com/ringfort/ringfort/node/config"
)

func TestLocalReadinessNeedsNoCredentials(t *testing.T) {
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		for status, want := range map[int]int{http.StatusOK: exit.OK, http.StatusServiceUnavailable: exit.Unavailable} {
			mux := http.NewServeMux()
			mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "the phase", status) })
			server := start(mux)
			address := server.Listener.Addr().String()
			env := map[string]string{envAdminListen: address, config.EnvEndpoints: address}
			var out bytes.Buffer
			code := kvctl.Run(t.Context(), cmdtest.NewEnv(&out, &out, env), "node", "ready", "--local")
			server.Close()
			if code != want || want != exit.OK && !strings.Contains(out.String(), "the phase") {
				t.Errorf("%s answered %d: exit code %d, %s", server.URL, status, code, &out)
			}
		}
	}
}

func TestLocalAdminAddress(t *testing.T) {
	for _, c := range []struct{ admin, endpoints, want string }{
		{"", "", nodeconfig.DefaultAdminListen},
		{"127.0.0.1:9", "127.0.0.1:8", "127.0.0.1:9"},
		{"", "127.0.0.1:8", ""},
		{"off", "", ""},
	} {
		env := map[string]string{envAdminListen: c.admin, config.EnvEndpoints: c.endpoints}
		if got := localAdminAddress(func(name string) string { return env[name] }); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestTheLocalProbeForCatchUpAsksShards(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /shards", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Ringfort-Unfinished", "shard 2 is behind")
		http.Error(w, "[]", http.StatusServiceUnavailable)
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	env := map[string]string{envAdminListen: server.Listener.Addr().String(), config.EnvEndpoints: server.Listener.Addr().String()}
	var out bytes.Buffer
	code := kvctl.Run(t.Context(), cmdtest.NewEnv(&out, &out, env), "node", "ready", "--local", "--caught-up")
	if code != exit.Unavailable || !strings.Contains(out.String(), "shard 2 is behind") {
		t.Errorf("exit code %d, %s", code, &out)
	}
}
