package httpapi_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/testcert"
	"github.com/ringfort/ringfort/internal/usertoken"
	"github.com/ringfort/ringfort/node"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/httpapi"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// The first three users have permissions for the prefix a/, and the last one for b/.
var users = []string{"reader", "writer", "both", "other"}

const (
	readers  = "reader both"
	writers  = "writer both"
	everyone = "reader writer both other anonymous"
)

type row struct{ route, target, body, allowed string }

var matrix = []row{
	{"GET /v1/kv/{key}", "/v1/kv/a/k", "", readers},
	{"HEAD /v1/kv/{key}", "/v1/kv/a/k", "", readers},
	{"PUT /v1/kv/{key}", "/v1/kv/a/k", "1", writers},
	{"PATCH /v1/kv/{key}", "/v1/kv/a/k?ttl=1h", "", "both"},
	{"DELETE /v1/kv/{key}", "/v1/kv/a/k", "", writers},
	{"POST /v1/counters/{key}", "/v1/counters/a/k", "", "both"},
	{"GET /v1/key", "/v1/key?key=a/k", "", readers},
	{"HEAD /v1/key", "/v1/key?key=a/k", "", readers},
	{"PUT /v1/key", "/v1/key?key=a/k", "1", writers},
	{"PATCH /v1/key", "/v1/key?key=a/k&ttl=none", "", "both"},
	{"DELETE /v1/key", "/v1/key?key=a/k", "", writers},
	{"POST /v1/counter", "/v1/counter?key=a/k&ttl=1h", "", "both"},
	{"GET /v1/kv", "/v1/kv?prefix=a/", "", readers},
	{"GET /v1/kv", "/v1/kv?prefix=a/&cursor=AA", "", readers},
	{"GET /v1/kv", "/v1/kv?from=a/&keys_only", "", ""},
	{"HEAD /v1/kv", "/v1/kv?prefix=a/", "", readers},
	{"GET /v1/kv", "/v1/kv?prefix=a/&separator=/&reverse", "", readers},
	{"GET /v1/kv", "/v1/kv?separator=/", "", ""},
	{"GET /v1/count", "/v1/count?prefix=a/&from=a", "", readers},
	{"DELETE /v1/kv", "/v1/kv?prefix=a/", "", "both"},
	{"PUT /v1/kv/{key}", "/v1/kv/a/k?owner=o&ttl=1h", "1", "both"},
	{"POST /v1/owners/{owner}", "/v1/owners/o", "", "reader writer both other"},
	{"DELETE /v1/owners/{owner}", "/v1/owners/o", "", "reader writer both other"},
	{"GET /v1/watch", "/v1/watch?prefix=a/", "", readers},
	{"GET /v1/watch", "/v1/watch", "", ""},
	{"POST /v1/txn", "/v1/txn", `{"then": [{"op": "put", "key": "a/k", "value": "1"}]}`, writers},
	{"POST /v1/txn", "/v1/txn", `{"then": [{"op": "get", "key": "a/k"}]}`, readers},
	{"POST /v1/txn", "/v1/txn", `{"if": [{"key": "a/k", "absent": true}], "then": [{"op": "del", "key": "a/k"}]}`, "both"},
	{"POST /v1/txn", "/v1/txn", `{"then": [{"op": "get", "key": "a/{t}"}], "else": [{"op": "del", "key": "b/{t}"}]}`, ""},
	{"GET /v1/openapi.yaml", "/v1/openapi.yaml", "", everyone},
	{"HEAD /v1/openapi.yaml", "/v1/openapi.yaml", "", everyone},
	{"GET /healthz", "/healthz", "", everyone},
	{"HEAD /healthz", "/healthz", "", everyone},
	{"GET /readyz", "/readyz", "", everyone},
	{"HEAD /readyz", "/readyz", "", everyone},
}

// auditedSuccesses has the lines that a route adds to the audit log when it is allowed.
var auditedSuccesses = map[string]int{"DELETE /v1/kv": 1}

func (r row) method() string { return strings.Fields(r.route)[0] }

func (r row) send(a *caller, headers ...string) response {
	a.t.Helper()
	return a.do(r.method(), r.target, r.body, headers...)
}

func TestTheMatrixCoversEveryRoute(t *testing.T) {
	missing := httpapi.Routes()
	for _, row := range matrix {
		delete(missing, row.route)
	}
	if len(missing) > 0 {
		t.Errorf("the permission matrix has no row for %q", slices.Sorted(maps.Keys(missing)))
	}
}

// secureCluster is a cluster with certificates that enforces permissions.
type secureCluster struct {
	*nodetest.Cluster
	t      *testing.T
	dir    string
	table  *adminv1.AccessTable
	tokens map[string]string

	mu    sync.Mutex
	audit []string
}

func withSecureCluster(t *testing.T, test func(*testing.T, *secureCluster)) {
	hosts := []string{"n1.test", "n2.test", "n3.test"}
	dir := testcert.Dir(t, hosts, append([]string{"root"}, users...))
	synctest.Test(t, func(t *testing.T) {
		c := &secureCluster{t: t, dir: dir}
		c.Cluster = nodetest.New(t, nodetest.Options{
			Audit: func(int) *node.AuditLog {
				return &node.AuditLog{Queue: c, Write: func(line []byte) error { _, err := c.Write(line); return err }}
			},
			Configure: func(i int, cfg *config.Config) {
				cfg.HTTPListen, cfg.Certs, cfg.AuditKeys = addressOf(cfg.Name), filepath.Join(dir, hosts[i]), true
				cfg.HTTPAllowedOrigins = []string{allowedOrigin}
			},
		})
		for _, s := range c.Servers {
			c.must(s.Start())
		}
		_, err := c.admin(0).Init(t.Context(), &adminv1.InitRequest{Shards: 1})
		c.must(err)
		c.must(c.AwaitLeaders(t.Context()))
		c.createUsers()
		test(t, c)
	})
}

func (c *secureCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *secureCluster) createUsers() {
	c.table, c.tokens = &adminv1.AccessTable{Mode: adminv1.AccessMode_ACCESS_MODE_ENFORCE}, make(map[string]string)
	for i, rule := range []*adminv1.AccessRule{
		{Prefix: []byte("a/"), Read: true}, {Prefix: []byte("a/"), Write: true},
		{Prefix: []byte("a/"), Read: true, Write: true}, {Prefix: []byte("b/"), Read: true, Write: true},
	} {
		name := users[i]
		token, sum, err := usertoken.New(bytes.NewReader(bytes.Repeat([]byte{byte(i)}, 32)), name)
		c.must(err)
		c.tokens[name] = token
		c.table.Roles = append(c.table.Roles, &adminv1.AccessRole{Name: name, Rules: []*adminv1.AccessRule{rule}})
		c.table.Users = append(c.table.Users, &adminv1.AccessUser{Name: name, Roles: []string{name}, Tokens: []*adminv1.AccessToken{{Sha256: sum[:]}}})
	}
	c.storeTable()
}

func (c *secureCluster) storeTable() {
	admin := c.admin(leaderOf(c.Cluster, shardmap.SystemShard).Index)
	held, err := admin.GetAccess(c.t.Context(), &adminv1.GetAccessRequest{})
	c.must(err)
	_, err = admin.SetAccess(c.t.Context(), &adminv1.SetAccessRequest{Table: c.table, IfVersion: held.GetVersion()})
	c.must(err)
}

func (c *secureCluster) tls(user string) *tls.Config {
	set, err := certs.Load(filepath.Join(c.dir, user), certs.User)
	c.must(err)
	return set.Client("")
}

func (c *secureCluster) admin(index int) adminv1.AdminClient {
	conn, err := grpc.NewClient("passthrough:///"+c.Servers[index].Address(), grpc.WithTransportCredentials(credentials.NewTLS(c.tls("root"))),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return c.Dial(ctx, address) }))
	c.must(err)
	c.t.Cleanup(func() { conn.Close() })
	return adminv1.NewAdminClient(conn)
}

func (c *secureCluster) withCertificate(user string, node int) *caller {
	return newCaller(c.t, c.Cluster, node, c.tls(user))
}

// withToken returns a caller without credentials if the user has no token.
func (c *secureCluster) withToken(user string, node int) *caller {
	settings := c.tls("root")
	settings.Certificates = nil
	a := newCaller(c.t, c.Cluster, node, settings)
	a.token = c.tokens[user]
	return a
}

// Write adds a line to the audit log.
func (c *secureCluster) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.audit = append(c.audit, string(line))
	return len(line), nil
}

func (c *secureCluster) takeAudit() (lines []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	lines, c.audit = c.audit, nil
	return lines
}

func TestThePermissionMatrix(t *testing.T) {
	withSecureCluster(t, func(t *testing.T, c *secureCluster) {
		root := c.withCertificate("root", 0)
		check := func(user string, a *caller, refusal int) {
			for _, row := range matrix {
				before := root.put("a/k", "7").etag()
				c.takeAudit()
				r := row.send(a)
				lines := c.takeAudit()
				if slices.Contains(strings.Fields(row.allowed), user) {
					if r.StatusCode >= 300 || len(lines) != auditedSuccesses[row.route] {
						r.failf("want success for %s; audit log: %q", user, lines)
					}
					continue
				}
				if r.StatusCode != refusal || root.get("a/k").etag() != before || len(lines) != 1 {
					r.failf("want %d for %s, no effect and one line in the audit log: %q", refusal, user, lines)
				}
				line := decode[struct {
					User, Call, From string
					OK               bool
				}](t, lines[0])
				if line.OK || line.From == "" || refusal == 403 && line.User != user || (refusal == 401) != (line.Call == "http") {
					r.failf("the audit log of %s has %s", user, lines[0])
				}
			}
		}
		leader := leaderOf(c.Cluster, shardOf(c.Cluster, "a/k")).Index
		for _, node := range []int{leader, (leader + 1) % 3} {
			for _, user := range users {
				check(user, c.withCertificate(user, node), 403)
				check(user, c.withToken(user, node), 403)
			}
			anonymous := c.withToken("anonymous", node)
			check("anonymous", anonymous, 401)
			anonymous.token = c.tokens["both"] + "x"
			check("anonymous", anonymous, 401)
		}
	})
}

func TestCredentials(t *testing.T) {
	withSecureCluster(t, func(t *testing.T, c *secureCluster) {
		r := c.withToken("anonymous", 0).get("a/k", "Host: localhost", "X-Forwarded-For: 127.0.0.1")
		if r.wantProblem(401, "unauthenticated"); r.Header.Get("WWW-Authenticate") == "" || r.ProtoMajor != 1 {
			r.failf("want a challenge over HTTP/1.1")
		}
		c.withToken("anonymous", 0).get("a/k", "Authorization: bearer "+c.tokens["both"]).want(404)
		// A condition reveals something about the key.
		c.withToken("writer", 0).do("PUT", "/v1/kv/a/k", "v", "If-None-Match: *").wantProblem(403, "denied")
		// A browser presents its certificate for any page.
		root := c.withCertificate("root", 0)
		root.get("a/k", "Origin: http://n1.test:7601").wantProblem(403, "cross-origin")
		root.get("a/k", "Origin: https://n1.test:7601").want(404)
		// Users do not share idempotency keys.
		root.add("a/n", 1, "Idempotency-Key: k")
		c.withToken("both", 1).add("a/n", 2, "Idempotency-Key: k")
		c.withCertificate("both", 2).add("a/n", 2, "Idempotency-Key: k")
	})
}

func TestRevocationEndsAWatch(t *testing.T) {
	withSecureCluster(t, func(t *testing.T, c *secureCluster) {
		root := c.withCertificate("root", 0)
		for _, tc := range []struct {
			name   string
			revoke func(*adminv1.AccessUser)
			busy   bool
		}{
			{"token, busy", func(u *adminv1.AccessUser) { u.Tokens = nil }, true},
			{"role, busy", func(u *adminv1.AccessUser) { u.Roles = nil }, true},
			{"token, idle", func(u *adminv1.AccessUser) { u.Tokens = nil }, false},
			{"role, idle", func(u *adminv1.AccessUser) { u.Roles = nil }, false},
		} {
			c.createUsers()
			s := c.withToken("reader", 1).watch("prefix=a/")
			root.put("a/early", "v")
			s.change()
			time.Sleep(3 * time.Second) // the shard reports its last progress
			tc.revoke(c.table.Users[0])
			c.storeTable()
			start := time.Now()
			if tc.busy {
				root.put("a/late", "v")
			}
			p := decode[problem](t, s.await("problem"))
			if s.await(""); p.Code != "denied" && p.Code != "unauthenticated" || time.Since(start) > 2*time.Second {
				t.Errorf("%s: the watch ended after %v with %+v", tc.name, time.Since(start), p)
			}
			if lines := strings.Join(c.takeAudit(), ""); !strings.Contains(lines, `"call":"watch"`) {
				t.Errorf("%s: the audit log has %s", tc.name, lines)
			}
		}
	})
}
