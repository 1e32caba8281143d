package security

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/peers/portmux"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const host = "127.0.0.1"

// world has the certificates of a test.
type world struct {
	t       *testing.T
	dir     string
	unnamed *certs.Set // of a node that names nobody, as openssl makes them
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, dir: testcert.Dir(t, []string{host}, []string{"app"})}
	trusted, err := os.ReadFile(filepath.Join(w.dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	secret, err := os.ReadFile(filepath.Join(w.dir, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	authority, err := certs.ReadAuthority(trusted, secret)
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := authority.Issue(certs.Identity{}, []string{host}, testcert.Always)
	if err != nil {
		t.Fatal(err)
	}
	if w.unnamed, err = certs.NewSet(cert, key, trusted); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) guard(identities, optional bool) *Guard {
	w.t.Helper()
	g, err := New(Options{
		Load: func() (*certs.Set, error) {
			if !identities {
				return w.unnamed, nil
			}
			return certs.Load(filepath.Join(w.dir, host), certs.Node)
		},
		Refused:    func(s *certs.Set) error { return s.VerifyOwn(host, time.Now()) },
		Identities: identities, Optional: optional, Tokens: func() bool { return false }, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return g
}

// serve answers health checks of nodes and returns where.
func serve(t *testing.T, secure portmux.Secure, creds credentials.TransportCredentials) string {
	t.Helper()
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		t.Fatal(err)
	}
	mux := portmux.Start(l, portmux.Limits{MaxClients: 10, MaxPeers: 10, MaxUnidentified: 40}, secure, slog.New(slog.DiscardHandler))
	peers, clients := grpc.NewServer(grpc.Creds(creds)), grpc.NewServer(grpc.Creds(creds))
	healthv1.RegisterHealthServer(peers, health.NewServer())
	var serving sync.WaitGroup
	serving.Go(func() { _ = peers.Serve(mux.Peers()) })
	serving.Go(func() { _ = clients.Serve(mux.Clients()) })
	serving.Go(func() { _ = clients.Serve(mux.Refused()) })
	t.Cleanup(func() {
		peers.Stop()
		clients.Stop()
		if err := mux.Close(); err != nil {
			t.Error(err)
		}
		serving.Wait()
	})
	return l.Addr().String()
}

func tcp(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "tcp", address)
}

// reaches checks the health of a node, as another one.
func reaches(t *testing.T, address string, dial Dialer, creds credentials.TransportCredentials) error {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(creds), grpc.WithContextDialer(dial))
	if err != nil {
		t.Fatal(err)
	}
	_, err = healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{})
	return errors.Join(err, conn.Close())
}

// Nodes with TLS and without reach each other as far as their settings allow.
func TestNodesWithDifferentSettingsReachEachOther(t *testing.T) {
	w := newWorld(t)
	none := insecure.NewCredentials()
	tls, strict, optional := w.guard(false, false), w.guard(true, false), w.guard(true, true)

	servers := []struct{ name, address string }{
		{"plain", serve(t, nil, none)},
		{"--tls-cert", serve(t, tls.Secure(), none)},
		{"--certs", serve(t, strict.Secure(), none)},
		{"--certs --certs-optional", serve(t, optional.Secure(), none)},
	}
	for _, client := range []struct {
		name    string
		dial    Dialer
		reaches string // a + for each server that it reaches
	}{
		{"plain", withPreface(tcp), "+--+"},
		{"--tls-cert", tls.Dialer(tcp), "-+-+"},
		{"--certs", strict.Dialer(tcp), "--++"},
		{"--certs --certs-optional", optional.Dialer(tcp), "++++"},
	} {
		for i, server := range servers {
			err := reaches(t, server.address, client.dial, none)
			if (err == nil) != (client.reaches[i] == '+') {
				t.Errorf("%s dials %s: %v", client.name, server.name, err)
			}
		}
	}
}
