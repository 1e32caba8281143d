package lifecycle

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// diagnosis returns the codes of the cluster's errors and warnings.
func diagnosis(t *testing.T, admin adminv1.AdminClient) (codes []health.Code) {
	t.Helper()
	status, err := admin.ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	report := health.Diagnose(status, time.Now())
	for _, p := range slices.Concat(report.Problems, report.Warnings) {
		codes = append(codes, p.Code)
	}
	return codes
}

func wantDiagnosis(t *testing.T, admin adminv1.AdminClient, want ...health.Code) {
	t.Helper()
	if got := diagnosis(t, admin); !slices.Equal(got, want) {
		t.Errorf("the diagnosis is %v, want %v", got, want)
	}
}

func TestARecoveredClusterIsUnhealthyUntilItHasAllReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: func(i int, cfg *config.Config) {
			nodetest.WithAdmin(i, cfg)
			cfg.RepairAfter = 20 * time.Second
		}})
		survivor, lost, admin := c.Servers[0], c.Servers[1:], c.Client(t, 0)
		for _, s := range lost {
			s.Crash(0, nil)
		}
		for _, shard := range []shardmap.ShardID{shardmap.SystemShard, 2} {
			nodetest.Await(t, "the shard is recovered", func() bool {
				time.Sleep(time.Second)
				found, err := c.RecoverShard(t, survivor, shard, 0)
				if err == nil {
					_, err = c.RecoverShard(t, survivor, shard, found.GetBest())
				}
				return err == nil
			})
		}
		nodetest.Await(t, "the lost nodes have left", func() bool { return len(survivor.Node().Map().Nodes()) == 1 })
		for _, s := range lost {
			wantDiagnosis(t, admin, health.UnderReplicated)
			if why := unfinished(t, c, 0); !strings.Contains(why, "fewer voters") {
				t.Errorf("/shards does not report the missing voters: %q", why)
			}
			s.Wipe()
			s.Configure(nodetest.WithSeeds(survivor))
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		wantDiagnosis(t, admin)
		if why := unfinished(t, c, 0); why != "" {
			t.Error(why)
		}
	})
}

func TestAMoveKeepsTheClusterHealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1})
		with, without := c.Holders(2)
		from := with[0]
		if from == c.Leader(2) { // moving the leader includes an election
			from = with[1]
		}
		admin := c.Client(t, from.Index)
		// Before its first heartbeat, a follower counts as lagging whenever an entry is on its way.
		nodetest.Await(t, "all replicas have caught up", func() bool {
			return !slices.ContainsFunc(c.Servers, func(s *nodetest.Server) bool {
				return slices.ContainsFunc(s.Node().Store().Groups(), func(g *group.Group) bool { return !g.Status().CaughtUp })
			})
		})
		nodetest.Await(t, "the cluster is healthy", func() bool { return diagnosis(t, admin) == nil })
		var moved atomic.Bool
		go func() {
			defer moved.Store(true)
			if _, err := c.Move(t, 2, from, without[0]); err != nil {
				t.Error(err)
			}
		}()
		for !moved.Load() {
			wantDiagnosis(t, admin)
			time.Sleep(5 * time.Millisecond)
		}
		wantDiagnosis(t, admin)
	})
}

func TestStatusWarnsOfZonesAndDifferentSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: func(i int, cfg *config.Config) {
			if cfg.Zone = "a"; i == 2 {
				cfg.Zone, cfg.MaxKeyBytes = "b", 64
			}
		}})
		time.Sleep(5 * time.Second)
		wantDiagnosis(t, c.Client(t, 0), health.ZoneQuorum, health.SettingsDiffer)
	})
}

func TestStatusAndReadinessFollowTheCertificate(t *testing.T) {
	const host = "n1.test"
	dir := testcert.Dir(t, []string{host}, []string{"root"})
	synctest.Test(t, func(t *testing.T) {
		const reload = 15 * time.Second
		issue := func(life time.Duration) {
			store, err := certs.Open(dir)
			if err == nil {
				_, err = store.Issue(certs.Identity{Kind: certs.Node, Name: host}, []string{host}, certs.Lasting(time.Now(), life))
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(reload)
		}
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Configure: func(i int, cfg *config.Config) {
			nodetest.WithAdmin(i, cfg)
			cfg.Certs = filepath.Join(dir, host)
		}})
		if err := c.Servers[0].Start(); err != nil {
			t.Fatal(err)
		}
		admin := adminv1.NewAdminClient(nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: "root"}).Conn(c, 0, false))
		if _, err := admin.Init(t.Context(), &adminv1.InitRequest{Shards: 1, ReplicationFactor: 1}); err != nil {
			t.Fatal(err)
		}
		probe := &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // like a Kubernetes probe
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
		}}
		wantReadiness := func(status int, text string) {
			t.Helper()
			resp, err := probe.Get("https://" + host + ":7481/readyz")
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != status || !strings.Contains(string(body), text) {
				t.Errorf("/readyz: %d %q, %v; want %d with %q", resp.StatusCode, body, err, status, text)
			}
		}

		issue(-time.Minute)
		wantDiagnosis(t, admin, health.CertificateNotLoaded)
		issue(time.Minute)
		wantDiagnosis(t, admin, health.CertificateExpiring)
		wantReadiness(http.StatusOK, "ok")
		time.Sleep(time.Minute)
		wantDiagnosis(t, admin, health.CertificateInvalid)
		wantReadiness(http.StatusServiceUnavailable, "expired at")
		issue(certs.HolderLife)
		wantDiagnosis(t, admin)
		wantReadiness(http.StatusOK, "ok")
	})
}

// reissue replaces a node's certificate with a changed one from the CA in dir, as an external
// issuer would.
func reissue(t *testing.T, dir, host string, change func(*x509.Certificate)) {
	t.Helper()
	ca, err := tls.LoadX509KeyPair(filepath.Join(dir, certs.AuthorityFile), filepath.Join(dir, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	set, err := certs.Load(filepath.Join(dir, host), certs.Node)
	if err != nil {
		t.Fatal(err)
	}
	leaf := set.Own.Leaf
	change(leaf)
	der, err := x509.CreateCertificate(rand.Reader, leaf, ca.Leaf, leaf.PublicKey, ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	path := certs.FilesIn(filepath.Join(dir, host), certs.Node).Cert
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestStatusAndMetricsCoverTheWholeChain(t *testing.T) {
	const host, day = "n1.test", 24 * time.Hour
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		valid, root := certs.Lasting(time.Now(), day), certs.Identity{Kind: certs.User, Name: "root"}
		store, _, err := certs.Create(dir, valid)
		if err != nil {
			t.Fatal(err)
		}
		for _, holder := range []certs.Identity{root, {Kind: certs.Node, Name: host}} {
			if _, err := store.Issue(holder, []string{host}, valid); err != nil {
				t.Fatal(err)
			}
		}
		reissue(t, dir, host, func(leaf *x509.Certificate) { leaf.NotAfter = time.Now().Add(365 * day) })
		c := nodetest.New(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Configure: func(i int, cfg *config.Config) {
			nodetest.WithAdmin(i, cfg)
			cfg.Certs = filepath.Join(dir, host)
		}})
		nodetest.StartNodes(t, c.Servers[0])
		admin := adminv1.NewAdminClient(nodetest.NewCaller(t, dir, root).Conn(c, 0, false))
		if _, err := admin.Init(t.Context(), &adminv1.InitRequest{Shards: 1, ReplicationFactor: 1}); err != nil {
			t.Fatal(err)
		}
		c.AwaitServed(t)

		// The CA expires in a day, and the node's own certificate in a year.
		status, err := admin.ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if w := health.Diagnose(status, time.Now()).Warnings; len(w) != 1 || !strings.Contains(w[0].What, "Ringfort CA") {
			t.Errorf("the warnings do not name the CA: %v", w)
		}
		user, err := certs.Load(filepath.Join(dir, root.Name), certs.User)
		if err != nil {
			t.Fatal(err)
		}
		web := &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true, TLSClientConfig: user.Client(""),
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
		}}
		resp, err := web.Get("https://" + host + ":7481/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		_, value, _ := strings.Cut(string(text), "\nringfort_tls_expiry_seconds ")
		var left float64
		if _, err := fmt.Sscan(value, &left); err != nil || left <= 0 || left > day.Seconds() {
			t.Errorf("the metric gives the chain %v seconds (%v), want at most a day", left, err)
		}

		// A running node rejects a certificate without clientAuth. After a restart it has no other.
		reissue(t, dir, host, func(leaf *x509.Certificate) { leaf.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })
		time.Sleep(15 * time.Second)
		wantDiagnosis(t, admin, health.CertificateExpiring, health.CertificateNotLoaded)
		nodetest.Restart(t, c.Servers[0])
		c.AwaitServed(t)
		wantDiagnosis(t, adminv1.NewAdminClient(nodetest.NewCaller(t, dir, root).Conn(c, 0, false)), health.CertificateInvalid)
	})
}

func TestBackgroundVerificationKeepsToTheConfiguredRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval, size, rate = 20 * time.Second, 256 << 10, 4 << 10
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: func(_ int, cfg *config.Config) {
			cfg.VerifyInterval, cfg.VerifyRate = interval, rate
		}})
		c.Client(t, 0).MustPut("large", strings.Repeat("v", size))
		damaged, key := c.Servers[2], []byte("planted")
		nodetest.StopNodes(t, damaged)
		if err := damaged.EditState(func(db *pebble.DB) error {
			return db.Set(state.DataKey(nil, shardmap.SlotOf(key), key), []byte("x"), pebble.NoSync)
		}); err != nil {
			t.Fatal(err)
		}
		nodetest.StartNodes(t, damaged)

		// No comparison can finish before it has read the large value at the configured rate, in the log and in the state.
		const reading = 2 * size / rate * time.Second
		admin := c.Client(t, 0)
		time.Sleep(reading - 10*time.Second)
		wantDiagnosis(t, admin)
		time.Sleep(reading + interval)
		wantDiagnosis(t, admin, health.ReplicasDiffer)
	})
}
