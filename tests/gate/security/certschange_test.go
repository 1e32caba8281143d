package security

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// writer writes new keys with the library until it is ended, and wants no error.
type writer struct {
	t       *testing.T
	kv      *client.Client
	name    string
	written int
	stop    chan struct{}
	done    sync.WaitGroup
}

func startWriter(t *testing.T, c *nodetest.Cluster, name string, security credentials.TransportCredentials, pause time.Duration) *writer {
	t.Helper()
	kv, err := client.Open(t.Context(), "kv://n1.test:7401,n2.test:7401,n3.test:7401", client.WithDialer(c.Dial), client.WithTransportCredentials(security))
	if err != nil {
		t.Fatal(err)
	}
	w := &writer{t: t, kv: kv, name: name, stop: make(chan struct{})}
	w.done.Go(func() {
		for {
			select {
			case <-w.stop:
				return
			case <-time.After(pause):
			}
			if _, err := kv.Put(context.Background(), fmt.Sprint(name, w.written), []byte("v")); err != nil {
				t.Errorf("%s: %v", name, err)
				return
			}
			w.written++
		}
	})
	return w
}

func (w *writer) end() {
	w.t.Helper()
	close(w.stop)
	w.done.Wait()
	if err := w.kv.Close(); err != nil {
		w.t.Error(err)
	}
}

// wantAll reads back what writers have written.
func wantAll(t *testing.T, c *nodetest.Cluster, security credentials.TransportCredentials, writers ...*writer) {
	t.Helper()
	r := startWriter(t, c, "reader", security, time.Second)
	defer r.end()
	for _, w := range writers {
		if w.written < 20 {
			t.Errorf("%s has written %d keys", w.name, w.written)
		}
		for i := range w.written {
			if _, err := r.kv.Get(t.Context(), fmt.Sprint(w.name, i)); err != nil {
				t.Fatalf("%s %d of %d: %v", w.name, i, w.written, err)
			}
		}
	}
}

// A cluster that runs without TLS, or with certificates that name nobody, changes to --certs
// in two rounds of restarts, and nobody notices who writes meanwhile.
func TestARunningClusterChangesToCertificates(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root"})
	cert, key := unnamed(t, dir)
	authority, err := credentials.NewClientTLSFromFile(filepath.Join(dir, "ca.crt"), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, from := range []struct {
		name      string
		configure func(*config.Config)
		security  credentials.TransportCredentials
	}{
		{"plain", func(*config.Config) {}, insecure.NewCredentials()},
		{"--tls-cert", func(cfg *config.Config) { cfg.TLSCert, cfg.TLSKey, cfg.TLSCA = cert, key, filepath.Join(dir, "ca.crt") }, authority},
	} {
		t.Run(from.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), Configure: func(_ int, cfg *config.Config) { from.configure(cfg) }})
				for _, s := range c.Servers {
					if err := s.Start(); err != nil {
						t.Fatal(err)
					}
				}
				initOver(t, c, from.security)
				c.AwaitServed(t)
				restartAll := func(optional bool) {
					for i, s := range c.Servers {
						if err := s.Stop(); err != nil {
							t.Fatal(err)
						}
						s.Configure(func(cfg *config.Config) {
							cfg.TLSCert, cfg.TLSKey, cfg.TLSCA = "", "", ""
							cfg.Certs, cfg.CertsOptional = filepath.Join(dir, nodetest.Hosts[i]), optional
						})
						if err := s.Start(); err != nil {
							t.Fatal(err)
						}
						c.AwaitServed(t)
						nodetest.Await(t, "all replicas follow", func() bool { return c.FollowsAll(t, i) })
					}
				}
				before := startWriter(t, c, "before", from.security, 2*time.Millisecond)
				restartAll(true)
				root, err := client.LoadCertificates(filepath.Join(dir, "root"))
				if err != nil {
					t.Fatal(err)
				}
				after := startWriter(t, c, "after", root, 2*time.Millisecond)
				before.end()
				restartAll(false)
				after.end()
				wantAll(t, c, root, before, after)

				kv, err := client.Open(t.Context(), "kv://n1.test:7401", client.WithDialer(c.Dial), client.WithTransportCredentials(from.security))
				if err != nil {
					t.Fatal(err)
				}
				defer kv.Close()
				if _, err := kv.Get(t.Context(), "before0"); err == nil || errors.Is(err, client.ErrNotFound) {
					t.Errorf("who has no certificate is still served: %v", err)
				}
			})
		})
	}
}

// unnamed makes a certificate for all hosts that names nobody, as other tools do, by the
// authority of a store.
func unnamed(t *testing.T, dir string) (cert, key string) {
	t.Helper()
	trusted, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	secret, err := os.ReadFile(filepath.Join(dir, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	authority, err := certs.ReadAuthority(trusted, secret)
	if err != nil {
		t.Fatal(err)
	}
	certPEM, keyPEM, err := authority.Issue(certs.Identity{}, nodetest.Hosts, testcert.Always)
	if err != nil {
		t.Fatal(err)
	}
	cert, key = filepath.Join(dir, "unnamed.crt"), filepath.Join(dir, "unnamed.key")
	if err := errors.Join(os.WriteFile(cert, certPEM, 0o600), os.WriteFile(key, keyPEM, 0o600)); err != nil {
		t.Fatal(err)
	}
	return cert, key
}

// adminOver speaks to the first node's administration over TLS or whatever it speaks.
func adminOver(t *testing.T, c *nodetest.Cluster, security credentials.TransportCredentials) adminv1.AdminClient {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+c.Servers[0].Address(), grpc.WithContextDialer(c.Dial), grpc.WithTransportCredentials(security))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return adminv1.NewAdminClient(conn)
}

// initOver forms the cluster over TLS or whatever it speaks.
func initOver(t *testing.T, c *nodetest.Cluster, security credentials.TransportCredentials) {
	t.Helper()
	admin := adminOver(t, c, security)
	if _, err := admin.Init(t.Context(), &adminv1.InitRequest{Shards: 2}); err != nil {
		t.Fatal(err)
	}
}

// Ten times the authority, all certificates and the key for gossip are exchanged under load: no write fails, and
// those of the former authority are refused afterwards.
func TestAuthoritiesAreExchangedUnderLoad(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	dir := testcert.Dir(t, nodetest.Hosts, []string{"root", "late"})
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), Configure: func(i int, cfg *config.Config) {
			cfg.Certs = filepath.Join(dir, nodetest.Hosts[i])
		}})
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		root, err := client.LoadCertificates(filepath.Join(dir, "root"))
		if err != nil {
			t.Fatal(err)
		}
		initOver(t, c, root)
		c.AwaitServed(t)
		load := startWriter(t, c, "load", root, 100*time.Millisecond)
		const noticed = 11 * time.Second // by all nodes
		for range 10 {
			store, err := certs.Open(dir)
			if err != nil {
				t.Fatal(err)
			}
			if err := store.NewAuthority(testcert.Always); err != nil {
				t.Fatal(err)
			}
			former, err := certs.Load(filepath.Join(dir, "late"), certs.User)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(noticed)
			if err := store.UseNewestGossipKey(); err != nil {
				t.Fatal(err)
			}
			holders, err := store.Holders()
			if err != nil {
				t.Fatal(err)
			}
			for _, h := range holders {
				if _, err := store.Issue(h.Identity, h.Hosts, testcert.Always); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(noticed)
			late := adminOver(t, c, credentials.NewTLS(former.Client("")))
			// Nodes know who it is, and that this user has no rights.
			if _, err := late.NodeStatus(t.Context(), &adminv1.NodeStatusRequest{}); status.Code(err) != codes.PermissionDenied {
				t.Errorf("two authorities are trusted, and one of them is not: %v", err)
			}
			if err := store.DropEarlier(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(noticed)
			if _, err := late.NodeStatus(t.Context(), &adminv1.NodeStatusRequest{}); err == nil || status.Code(err) == codes.PermissionDenied {
				t.Error("a certificate of the former authority is accepted")
			}
			st, err := adminOver(t, c, root).ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range st.GetNodes() {
				if keys := n.GetCertificate().GetGossipKeys(); !n.GetAlive() || n.GetNote() != "" || len(keys) != 1 {
					t.Errorf("%s after the keys for gossip were exchanged, of which it knows %q: %s", n.GetNode().GetName(), keys, n.GetNote())
				}
			}
		}
		load.end()
		wantAll(t, c, root, load)
	})
}

// A node whose gossip nobody hears goes on serving, and status says why it is not seen.
func TestANodeWithAnotherGossipKeyIsNamed(t *testing.T) {
	dir, other := testcert.Dir(t, nodetest.Hosts, []string{"root"}), testcert.Dir(t, nodetest.Hosts, nil)
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), Configure: func(i int, cfg *config.Config) {
			cfg.Certs = filepath.Join(dir, nodetest.Hosts[i])
		}})
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		root, err := client.LoadCertificates(filepath.Join(dir, "root"))
		if err != nil {
			t.Fatal(err)
		}
		initOver(t, c, root)
		c.AwaitServed(t)
		key, err := os.ReadFile(filepath.Join(other, "n3.test", certs.GossipFile))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "n3.test", certs.GossipFile), key, 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Second)
		st, err := adminOver(t, c, root).ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for i, n := range st.GetNodes() {
			if named := strings.Contains(n.GetNote(), "compare gossip.key"); named != (i == 2) || !n.GetReachable() {
				t.Errorf("%v", n)
			}
		}
		c.AwaitServed(t)
	})
}

// The end of a certificate is seen while there is time to make another one.
func TestACertificateThatEndsSoonIsSeen(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts[:1], []string{"root"})
	store, err := certs.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	january := certs.Period{From: testcert.Always.From, Until: time.Date(2000, 2, 1, 0, 0, 0, 0, time.UTC)}
	if _, err := store.Issue(certs.Identity{Kind: certs.Node, Name: "n1.test"}, nodetest.Hosts[:1], january); err != nil {
		t.Fatal(err)
	}
	root, err := certs.Load(filepath.Join(dir, "root"), certs.User)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Configure: func(i int, cfg *config.Config) {
			nodetest.WithAdmin(i, cfg)
			cfg.Certs = filepath.Join(dir, "n1.test")
		}})
		if err := c.Servers[0].Start(); err != nil {
			t.Fatal(err)
		}
		admin := adminOver(t, c, credentials.NewTLS(root.Client("")))
		if _, err := admin.Init(t.Context(), &adminv1.InitRequest{Shards: 1, ReplicationFactor: 1}); err != nil {
			t.Fatal(err)
		}
		c.AwaitServed(t)
		st, err := admin.ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if n := st.GetNodes()[0]; !strings.Contains(n.GetNote(), "expires on 2000-02-01: renew with kvctl cert renew") || n.GetCertificate().GetHolder() != "node n1.test" {
			t.Errorf("status: %v", n)
		}
		web := &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, TLSClientConfig: root.Client(""),
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
		}}
		resp, err := web.Get("https://n1.test:7481/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil || !strings.Contains(string(text), "\nringfort_tls_expiry_seconds 2.67") { // a month has 2,678,400
			t.Errorf("metrics: %v\n%s", err, text)
		}
	})
}
