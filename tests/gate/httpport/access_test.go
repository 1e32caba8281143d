package httpport

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/ports/httpapi"
)

// The first three users have permissions for the prefix a/, and the last one for b/.
var users = []string{"reader", "writer", "both", "other"}

const (
	readers  = "reader both"
	writers  = "writer both"
	everyone = "reader writer both other anonymous"
)

// rootsToken stands for the token of a snapshot of all keys, which root has opened.
const rootsToken = "TOKEN"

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
	{"GET /v1/kv", "/v1/kv?prefix=a/&cursor=c1.YS9r.49349277", "", readers},
	{"GET /v1/kv", "/v1/kv?from=a/&keys_only", "", ""},
	{"HEAD /v1/kv", "/v1/kv?prefix=a/", "", readers},
	{"GET /v1/kv", "/v1/kv?prefix=a/&separator=/&reverse", "", readers},
	{"GET /v1/kv", "/v1/kv?separator=/", "", ""},
	{"GET /v1/count", "/v1/count?prefix=a/&from=a", "", readers},
	{"GET /v1/kv", "/v1/kv?prefix=a/&consistent", "", readers},
	{"GET /v1/count", "/v1/count?consistent", "", ""},
	{"POST /v1/snapshots", "/v1/snapshots?prefix=a/&key=a/k", "", readers},
	{"POST /v1/snapshots", "/v1/snapshots?prefix=a/&key=b/k", "", ""},
	{"POST /v1/snapshots", "/v1/snapshots", "", ""},
	{"GET /v1/kv/{key}", "/v1/kv/a/k?snapshot=" + rootsToken, "", readers},
	{"GET /v1/kv", "/v1/kv?prefix=a/&snapshot=" + rootsToken, "", readers},
	{"GET /v1/kv", "/v1/kv?prefix=a/&separator=/&snapshot=" + rootsToken, "", readers},
	{"GET /v1/count", "/v1/count?prefix=a/&snapshot=" + rootsToken, "", readers},
	{"GET /v1/count", "/v1/count?snapshot=" + rootsToken, "", ""},
	{"DELETE /v1/snapshots/{snapshot}", "/v1/snapshots/" + rootsToken, "", "reader writer both other"},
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
	{"POST /v1/txn", "/v1/txn", `{"if": [{"prefix": "a/k/", "empty": true}], "then": [{"op": "del", "key": "a/k"}], "cross_slot": true}`, "both"},
	{"POST /v1/txn", "/v1/txn", `{"if": [{"from": "a/k/", "empty": true}], "then": [{"op": "del", "key": "a/k"}], "cross_slot": true}`, ""},
	{"GET /v1/openapi.yaml", "/v1/openapi.yaml", "", everyone},
	{"HEAD /v1/openapi.yaml", "/v1/openapi.yaml", "", everyone},
	{"GET /healthz", "/healthz", "", everyone},
	{"HEAD /healthz", "/healthz", "", everyone},
	{"GET /primary", "/primary", "", everyone},
	{"HEAD /primary", "/primary", "", everyone},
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

// cluster is real nodes whose HTTP ports require TLS.
type cluster struct {
	*nodetest.Cluster
	t *testing.T
}

// withSecureCluster enforces permissions, and has a role of the same name for each of the users.
func withSecureCluster(t *testing.T, test func(*testing.T, *cluster)) { withSecureNodes(t, 3, test) }

func withSecureNodes(t *testing.T, nodes int, test func(*testing.T, *cluster)) {
	var roles []*adminv1.AccessRole
	for i, rule := range []*adminv1.AccessRule{
		{Prefix: []byte("a/"), Read: true}, {Prefix: []byte("a/"), Write: true},
		{Prefix: []byte("a/"), Read: true, Write: true}, {Prefix: []byte("b/"), Read: true, Write: true},
	} {
		roles = append(roles, &adminv1.AccessRole{Name: users[i], Rules: []*adminv1.AccessRule{rule}})
	}
	o := nodetest.Options{Nodes: nodes, Shards: 1, Configure: func(_ int, cfg *config.Config) {
		cfg.HTTPListen, cfg.AuditKeys, cfg.HTTPAllowedOrigins = addressOf(cfg.Name), true, []string{allowedOrigin}
	}}
	synctest.Test(t, func(t *testing.T) { test(t, &cluster{nodetest.StartSecure(t, o, roles...), t}) })
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) withCertificate(user string, node int) *caller {
	return newCaller(c.t, c.Cluster, node, c.TLS(user, node))
}

// withToken returns a caller without credentials if the user has no token.
func (c *cluster) withToken(user string, node int) *caller {
	a := c.withCertificate("", node)
	a.token = c.Tokens[user]
	return a
}

func TestThePermissionMatrix(t *testing.T) {
	withSecureCluster(t, func(t *testing.T, c *cluster) {
		root := c.withCertificate("root", 0)
		check := func(user string, a *caller, refusal int) {
			for _, row := range matrix {
				before := root.put("a/k", "7").etag()
				if head, tail, found := strings.Cut(row.target, rootsToken); found {
					row.target = head + root.snapshot("") + tail
				}
				c.Audit.Take()
				r := row.send(a)
				lines := c.Audit.Take()
				if slices.Contains(strings.Fields(row.allowed), user) {
					if r.StatusCode >= 300 || len(lines) != auditedSuccesses[row.route] {
						r.failf("want success for %s; audit log: %+v", user, lines)
					}
					continue
				}
				if r.StatusCode != refusal || root.get("a/k").etag() != before || len(lines) != 1 {
					r.failf("want %d for %s, no effect and one line in the audit log: %+v", refusal, user, lines)
				}
				line := lines[0]
				if line.OK || line.From == "" || refusal == 403 && line.User != user || (refusal == 401) != (line.Call == "http") {
					r.failf("the audit log of %s has %+v", user, line)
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
			anonymous.token = c.Tokens["both"] + "x"
			check("anonymous", anonymous, 401)
		}
	})
}

func TestCredentials(t *testing.T) {
	withSecureCluster(t, func(t *testing.T, c *cluster) {
		r := c.withToken("anonymous", 0).get("a/k", "Host: localhost", "X-Forwarded-For: 127.0.0.1")
		if r.wantProblem(401, "unauthenticated"); r.Header.Get("WWW-Authenticate") == "" || r.ProtoMajor != 1 {
			r.failf("want a challenge over HTTP/1.1")
		}
		c.withToken("anonymous", 0).get("a/k", "Authorization: bearer "+c.Tokens["both"]).want(404)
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
	withSecureCluster(t, func(t *testing.T, c *cluster) {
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
			c.ResetAccess()
			s := c.withToken("reader", 1).watch("prefix=a/")
			root.put("a/early", "v")
			s.change()
			time.Sleep(3 * time.Second) // the shard reports its last progress
			tc.revoke(c.Access.Users[0])
			c.StoreAccess()
			start := time.Now()
			if tc.busy {
				root.put("a/late", "v")
			}
			p := decode[problem](t, s.await("problem"))
			if s.await(""); p.Code != "denied" && p.Code != "unauthenticated" || time.Since(start) > 2*time.Second {
				t.Errorf("%s: the watch ended after %v with %+v", tc.name, time.Since(start), p)
			}
			if lines := c.Audit.Take(); !slices.ContainsFunc(lines, func(l nodetest.AuditLine) bool { return l.Call == "watch" }) {
				t.Errorf("%s: the audit log has %+v", tc.name, lines)
			}
		}
	})
}
