package auth

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/data/executor"
)

func TestThePortsDoNotTrustLoopback(t *testing.T) {
	for _, insecure := range []bool{false, true} {
		cfg := &config.Config{Certs: "certs", Insecure: insecure}
		gate := access.New(access.Options{Identifies: cfg.Identifies(), Logger: slog.New(slog.DiscardHandler)})
		if _, err := gate.Offer(&peerv1.VersionedAccess{Version: 1}); err != nil {
			t.Fatal(err)
		}
		for _, remote := range []string{"127.0.0.1:40000", "[::1]:40000"} {
			if _, err := NewGuard(Options{Config: cfg, Gate: gate, Clock: clock.NewVirtual()}).Authenticate(t.Context(), executor.Credentials{Remote: remote}); !errors.Is(err, kverr.Unauthenticated) {
				t.Errorf("an anonymous caller from %s got %v", remote, err)
			}
		}
	}
}

func TestProfilesNeedCredentialsWhereverClientsDo(t *testing.T) {
	for name, tc := range map[string]struct {
		cfg  config.Config
		want error
	}{
		"--certs":            {config.Config{Certs: "certs"}, kverr.Unauthenticated},
		"--certs --insecure": {config.Config{Certs: "certs", Insecure: true}, kverr.Unauthenticated},
		"no authentication":  {config.Config{}, nil},
	} {
		gate := access.New(access.Options{Identifies: tc.cfg.Identifies(), Logger: slog.New(slog.DiscardHandler)})
		if _, err := gate.Offer(&peerv1.VersionedAccess{Version: 1}); err != nil {
			t.Fatal(err)
		}
		g := NewGuard(Options{Config: &tc.cfg, Gate: gate, Clock: clock.NewVirtual()})
		r := httptest.NewRequest(http.MethodGet, "/debug/pprof/heap", nil)
		r.RemoteAddr = "127.0.0.1:40000"
		if err := g.AdmitHTTP(r, access.Operate); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
		if permitted := g.PermitsHTTP(r, access.View); permitted != (tc.want == nil) {
			t.Errorf("%s: permitted to view: %t", name, permitted)
		}
	}
}
