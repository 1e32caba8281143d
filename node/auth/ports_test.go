package auth

import (
	"errors"
	"log/slog"
	"testing"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/executor"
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
