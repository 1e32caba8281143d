package etcd

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/tests/harness"
)

// detour stands between a Patroni and the nodes, so that a test can drive it to the first node.
type detour struct {
	proxies []*httptest.Server
	// forced breaks all requests to the other nodes, until the first has been asked for a range.
	forced atomic.Bool
}

func newDetour(c *harness.Supervised) *detour {
	d := new(detour)
	for i, n := range c.Nodes {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.Etcd})
		proxy.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if i > 0 && d.forced.Load() {
				panic(http.ErrAbortHandler)
			}
			if i == 0 && r.URL.Path == "/v3/kv/range" {
				d.forced.Store(false)
			}
			proxy.ServeHTTP(w, r)
		}))
		c.T.Cleanup(server.Close)
		d.proxies = append(d.proxies, server)
	}
	return d
}

func (d *detour) settings() string {
	var hosts []string
	for _, p := range d.proxies {
		hosts = append(hosts, p.Listener.Addr().String())
	}
	return fmt.Sprintf("hosts: %q, use_proxies: true", strings.Join(hosts, ","))
}

// force returns when Patroni has asked the first node for the keys of its cache.
func (d *detour) force(t *testing.T) {
	d.forced.Store(true)
	for _, p := range d.proxies[1:] {
		p.CloseClientConnections()
	}
	harness.Eventually(t, "Patroni reads from the first node", timeout, func() bool { return !d.forced.Load() })
}

// cutOffFirst separates the first node from the others, but not from its clients.
func cutOffFirst(c *harness.Supervised) {
	cut := func(from *harness.Node, others ...*harness.Node) {
		links := make(map[string]faults.Link)
		for _, n := range others {
			links[n.Address] = faults.Link{HoldOut: true, HoldIn: true}
			links[n.Gossip] = links[n.Address]
		}
		_, err := (&faults.Client{Admin: from.Admin}).Put(c.T.Context(), faults.Set{Links: links})
		harness.Check(c.T, err)
	}
	cut(c.Nodes[0], c.Nodes[1:]...)
	for _, n := range c.Nodes[1:] {
		cut(n, c.Nodes[0])
	}
}

func TestPatroniKeepsItsPrimaryBesideANodeThatIsCutOff(t *testing.T) {
	c := startCluster(t, "etcd-patroni", "--shards=1")
	old := startMember(c, 0, fmt.Sprintf("hosts: %q, use_proxies: true", c.Nodes[1].Etcd+","+c.Nodes[2].Etcd))
	t.Log(old.patronictl("version").Stdout)
	old.await("the leader with the lock")
	old.awaitSQL("create table rows as select 1 as n; select count(*) from rows", "1")
	route := newDetour(c)
	successor := startMember(c, 1, route.settings())
	successor.awaitSQL("select count(*) from rows", "1")
	successor.await("following a leader")

	t.Log("the first node misses a switchover")
	cutOffFirst(c)
	c.Eventually("the switchover succeeds", timeout, func() bool {
		old.tryPatronictl("switchover", "--force", "--candidate", "pg1") // An election may be in its way.
		return strings.TrimSpace(successor.sql("select pg_is_in_recovery()").Stdout) == "f"
	})
	successor.await("the leader with the lock")

	t.Log("the new primary turns to that node")
	for range 3 { // Patroni may leave the node again before it acts on the keys.
		route.force(t)
		harness.Pause(t.Context(), leaderTTL/2)
	}
	if strings.Contains(strings.ToLower(successor.output()), "demot") {
		t.Fatal("the primary has stepped down")
	}
	successor.awaitSQL("insert into rows values (2) returning n", "2")
	old.patronictl("list", "--format=tsv").Wants(t, `pg1\t.*\tLeader\trunning\t2\t`)
}
