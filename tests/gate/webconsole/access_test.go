package webconsole

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/ports/console"
)

const (
	viewers  = "viewer operator"
	readers  = "reader editor"
	allUsers = "viewer operator reader writer editor other"
)

// row is a page, or for a POST the page with its form.
type row struct{ route, target, allowed string }

// matrix is in an order in which each form can succeed.
var matrix = []row{
	{"GET /ui/{$}", "/ui/", viewers},
	{"GET /ui/nodes", "/ui/nodes", viewers},
	{"GET /ui/shards", "/ui/shards", viewers},
	{"GET /ui/shards", "/ui/shards?node={node}&sort=load", viewers},
	{"GET /ui/shards/{id}", "/ui/shards/{shard}", viewers},
	{"GET /ui/traffic", "/ui/traffic", viewers},
	{"GET /ui/events", "/ui/events", viewers},
	{"GET /ui/clients", "/ui/clients", viewers},
	{"GET /ui/quotas", "/ui/quotas", ""},
	{"GET /ui/namespaces", "/ui/namespaces", viewers},
	{"GET /ui/backups", "/ui/backups", viewers},
	{"GET /ui/settings", "/ui/settings", viewers},
	{"GET /ui/", missingPage, allUsers},
	{"GET /ui/data", "/ui/data", readers + " other"},
	{"GET /ui/data", "/ui/data?prefix=a", ""},
	{"GET /ui/data", "/ui/data?prefix=a/", readers},
	{"GET /ui/data", "/ui/data?prefix=a/&after=%00", readers},
	{"GET /ui/data/key", "/ui/data/key?key=a/k", readers},
	{"GET /ui/data/new", "/ui/data/new", allUsers},
	{"GET /ui/data/edit", "/ui/data/edit?key=a/k", readers},
	{"GET /ui/data/delete", "/ui/data/delete?key=a/k", readers},
	{"GET /ui/data/ttl", "/ui/data/ttl?key=a/k", readers},
	{"GET /ui/consoles", "/ui/consoles", allUsers},
	{"GET /ui/actions", "/ui/actions", viewers},
	{"GET /ui/actions/split", "/ui/actions/split?shard={shard}", viewers},
	{"GET /ui/actions/merge", "/ui/actions/merge?shard={shard}", viewers},
	{"GET /ui/actions/move", "/ui/actions/move?shard={shard}&from={node}", viewers},
	{"GET /ui/actions/drain", "/ui/actions/drain?node={n1}", viewers},
	{"GET /ui/actions/undrain", "/ui/actions/undrain?node={n1}", viewers},
	{"GET /ui/actions/cordon", "/ui/actions/cordon?node={n1}", viewers},
	{"GET /ui/actions/uncordon", "/ui/actions/uncordon?node={n1}", viewers},
	// A version check reveals something about the key, so writing needs the read permission too.
	{"POST /ui/data/edit", "/ui/data/edit?key=a/k", "editor"},
	{"POST /ui/data/ttl", "/ui/data/ttl?key=a/k", "editor"},
	{"POST /ui/data/delete", "/ui/data/delete?key=a/k", "editor"},
	{"POST /ui/data/new", "/ui/data/new?prefix=a/k", "editor"},
	{"POST /ui/actions/split", "/ui/actions/split?shard={shard}", "operator"},
	{"POST /ui/actions/merge", "/ui/actions/merge?shard={shard}", "operator"},
	{"POST /ui/actions/move", "/ui/actions/move?shard={shard}&from={node}", "operator"},
	{"POST /ui/actions/drain", "/ui/actions/drain?node={n1}", "operator"},
	{"POST /ui/actions/undrain", "/ui/actions/undrain?node={n1}", "operator"},
	{"POST /ui/actions/cordon", "/ui/actions/cordon?node={n1}", "operator"},
	{"POST /ui/actions/uncordon", "/ui/actions/uncordon?node={n1}", "operator"},
}

const missingPage = "/ui/nothing"

func (r row) isForm() bool { return strings.HasPrefix(r.route, "POST") }

// everyPage returns the targets of the pages that exist.
func (c cluster) everyPage() (targets []string) {
	for _, row := range matrix {
		if !row.isForm() && row.target != missingPage {
			targets = append(targets, c.expand(row.target))
		}
	}
	return targets
}

// state describes everything that the forms of the matrix can change.
func (c cluster) state(b *browser) string {
	m := c.shardMap()
	return fmt.Sprint(m.Records(), m.Nodes(), b.stored("a/k").Header.Get("ETag"), len(b.open("/ui/actions").all("#jobs li")))
}

func TestTheMatrixCoversEveryRoute(t *testing.T) {
	for _, route := range console.Routes() {
		if !slices.ContainsFunc(matrix, func(r row) bool { return r.route == route }) {
			t.Errorf("the permission matrix has no row for %q", route)
		}
	}
}

func TestThePermissionMatrix(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1}, func(t *testing.T, c cluster) {
		node := 1 - c.systemLeader() // the leader sees this node as the caller, so the check must be here
		root := c.withCertificate("root", node)
		root.put("a/k", "classified")
		forged := c.withToken("operator", node)
		forged.token += "x"
		browsers := map[string][]*browser{"": {c.withToken("", node), forged}}
		for user := range strings.FieldsSeq(allUsers) {
			browsers[user] = []*browser{c.withToken(user, node), c.withCertificate(user, node)}
		}
		for _, row := range matrix {
			target, success := c.expand(row.target), http.StatusOK
			send := func(b *browser) page { return b.get(target) }
			if target == missingPage {
				success = http.StatusNotFound
			}
			// This also fills the caches, which must not serve a user without the permission.
			if shown := root.get(target).want(success); row.isForm() {
				f := shown.form().with("ttl", "1d")
				send, success = func(b *browser) page { return f.in(b).submit() }, http.StatusSeeOther
			}
			before := c.state(root)
			c.Audit.Take()
			for user, browsers := range browsers {
				switch {
				case slices.Contains(strings.Fields(row.allowed), user):
				case target == "/ui/" && user != "": // they are sent to the Data page
					send(browsers[0]).want(http.StatusSeeOther)
					send(browsers[1]).want(http.StatusSeeOther)
				default:
					c.wantRefusal(user, send(browsers[0]))
					c.wantRefusal(user, send(browsers[1]))
				}
			}
			if after := c.state(root); after != before {
				t.Fatalf("a refused %s changed\n%s to\n%s", row.route, before, after)
			}
			for user := range strings.FieldsSeq(row.allowed) {
				for _, b := range browsers[user] {
					send(b).want(success)
				}
			}
			if outcomes := root.awaitJob(); strings.Trim(outcomes.text("#jobs .badge"), "Done ") != "" {
				outcomes.failf("want every action to be done")
			}
			if row.route == "POST /ui/actions/drain" {
				c.awaitEmpty(0)
			}
			if changed := c.state(root) != before; changed != row.isForm() {
				t.Fatalf("%s: changed is %v", row.route, changed)
			}
			if lines := c.Audit.Take(); row.isForm() && row.allowed == "operator" {
				c.wantAuditedAction(row, lines)
			} else if len(lines) > 0 {
				t.Errorf("%s wrote %+v to the audit log", row.route, lines)
			}
		}
	})
}

func (c cluster) wantRefusal(user string, p page) {
	c.t.Helper()
	if user == "" {
		p.want(http.StatusUnauthorized).wantText("h1", "Sign in")
	} else {
		p.want(http.StatusForbidden)
	}
	if p.Request.Method == "GET" && strings.Contains(p.body, "classified") {
		p.failf("want no value")
	}
	if lines := c.Audit.Take(); len(lines) != 1 || lines[0].OK || lines[0].From == "" || user != "" && lines[0].User != user {
		p.failf("want one refusal of %q in the audit log, got %+v", user, lines)
	}
}

// wantAuditedAction requires one line with the arguments of the call, although the form was sent twice.
func (c cluster) wantAuditedAction(r row, lines []nodetest.AuditLine) {
	c.t.Helper()
	calls := slices.DeleteFunc(slices.Clone(lines), func(l nodetest.AuditLine) bool { return !strings.HasPrefix(l.Call, "/admin.v1.") })
	if len(calls) != 1 || !calls[0].OK || calls[0].User != "operator" || calls[0].Via != "token" || calls[0].Right != "operate" ||
		calls[0].From == "" || len(calls[0].Request) <= len("{}") {
		c.t.Errorf("%s wrote %+v to the audit log", r.route, lines)
	}
}

func TestOtherSitesCanOnlyLink(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1}, func(t *testing.T, c cluster, b *browser) {
		b.put("a/k", "v")
		before := c.state(b)
		link := []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document"}
		rebound := []string{"Host: elsewhere.test:7601", "Origin: http://elsewhere.test:7601", "Sec-Fetch-Site: same-origin"}
		for _, target := range c.everyPage() {
			b.get(target, link...).want(http.StatusOK)
			b.get(target, "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: iframe").want(http.StatusForbidden)
			b.get(target, "Host: elsewhere.test:7601", "Sec-Fetch-Dest: document").want(http.StatusForbidden)
		}
		for _, target := range []string{"/ui/data/edit?key=a/k", "/ui/data/ttl?key=a/k", "/ui/actions/split?shard={shard}", "/ui/actions/cordon?node={n1}"} {
			f := b.open(c.expand(target)).form()
			for _, headers := range [][]string{link, rebound, {"Sec-Fetch-Site: same-site"}, {"Origin: http://n1.test:8080"}, {"Origin: null"}} {
				f.submit(headers...).want(http.StatusForbidden)
			}
		}
		if after := c.state(b); after != before {
			t.Fatalf("the state changed from\n%s to\n%s", before, after)
		}
		b.open("/ui/data/edit?key=a/k").form().submit("Origin: "+b.origin, "Sec-Fetch-Site: same-origin").follow()
	})
}

func TestAGetWithTheFieldsOfAFormChangesNothing(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1}, func(t *testing.T, c cluster, b *browser) {
		b.put("a/k", "v")
		before := c.state(b)
		for _, row := range matrix {
			if !row.isForm() || strings.Contains(row.route, "/actions/un") { // no node is draining or cordoned
				continue
			}
			target := c.expand(row.target)
			for name, value := range b.open(target).form().fields {
				target += "&" + name + "=" + strings.ReplaceAll(value, " ", "+")
			}
			b.open(target)
			b.send("HEAD", target, "").want(http.StatusOK)
		}
		time.Sleep(5 * time.Second)
		if after := c.state(b); after != before {
			t.Fatalf("the state changed from\n%s to\n%s", before, after)
		}
	})
}

// makeHot reads a key until it stands out.
func (b *browser) makeHot(key string) {
	for range 60 {
		b.stored(key)
		time.Sleep(20 * time.Millisecond)
	}
	time.Sleep(time.Second)
}

func TestTheTrafficPageHidesKeyNames(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1, ReplicationFactor: 1}, func(t *testing.T, c cluster) {
		root := c.withCertificate("root", 0)
		c.Servers[0].HangLog()
		time.AfterFunc(50*time.Millisecond, c.Servers[0].Unhang)
		root.put("a/secret-slow", "v")
		root.makeHot("a/secret-hot")
		root.open("/ui/traffic").wantText("#hot-keys", "a/secret-hot").wantText("#slow", "a/secret-slow")
		p := c.withToken("viewer", 0).open("/ui/traffic").wantText("#hot-keys", "Hidden").wantText("#slow", "Hidden")
		if strings.Contains(p.body, "secret") {
			p.failf("want no key names")
		}
	})
}

func TestAUserOfOnePrefixCanBrowseIt(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1, ReplicationFactor: 1}, func(t *testing.T, c cluster) {
		root, reader := c.withCertificate("root", 0), c.withToken("reader", 0)
		root.put("a/k", "v")
		root.put("b/k", "v")
		if p := reader.get("/ui/data").wantText("#keys", "Prefixes that you may read a/"); len(p.all("#prefix")) != 1 {
			p.failf("want the field for the prefix")
		}
		if p := reader.open("/ui/data?prefix=a/"); p.text("#keys tbody .key") != "k" {
			p.failf("want only a/k")
		}
		refused := reader.open("/ui/data/edit?key=a/k").form().with("value", "mine").submit()
		refused.want(http.StatusForbidden).wantText("#main", "Nothing was changed").wantText("#text", "mine")
	})
}

func TestAUserWithOnlyKeyPermissionsStartsAtTheirPrefixes(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster) {
		root, reader := c.withCertificate("root", 0), c.withToken("reader", 0)
		for _, key := range []string{"a/k", "a/l", "a/folder/k", "b/k"} {
			root.put(key, "v")
		}
		start := reader.get("/ui/").follow()
		if start.text("#readable") != "a/" || start.text("#header nav") != "Data" {
			start.failf("want only the user's prefix, and only the Data section")
		}
		reader.open(start.link("a/")).wantText("#count", "1 folder and 2 keys")
		reader.get("/ui/data?prefix=b/").want(http.StatusForbidden).wantText("#readable", "a/")
		reader.open(attribute(reader.get("/ui/nodes").want(http.StatusForbidden).all("#main a")[0], "href"))
		c.withToken("writer", 0).get("/ui/data").wantText("#keys", "None of your roles")
	})
}

func TestAMalformedTokenIsCalledInvalid(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster) {
		b := c.withToken("", 0)
		b.token = "rf_wrong"
		for _, target := range []string{"/ui/", "/v1/kv/a/k"} {
			b.get(target).want(http.StatusUnauthorized).wantText("body", "he token is invalid")
		}
	})
}

func TestAUserStartsInADatabaseThatTheyMayRead(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster) {
		c.withCertificate("root", 0).putIn(3, "a/k")
		reader := c.withToken("reader", 0)
		role := c.Access.Roles[slices.IndexFunc(c.Access.Roles, func(r *adminv1.AccessRole) bool { return r.Name == "reader" })]
		for prefix, want := range map[string]string{"": "a/ folder", "a/": "Prefixes that you may read a/"} {
			role.Rules = nil
			role.Databases = []*adminv1.DatabaseRules{{Database: 3, Rules: []*adminv1.AccessRule{{Prefix: []byte(prefix), Read: true}}}}
			c.StoreAccess()
			reader.get("/ui/data").follow().wantText("#keys", want)
		}
		reader.get("/ui/data?database=0").want(http.StatusForbidden)
	})
}

func TestAKeyLinksOnlyToPagesThatItsReaderMayOpen(t *testing.T) {
	withSecureCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c cluster) {
		c.withCertificate("root", 0).put("a/b/10:00", "v")
		reader := c.withToken("reader", 0)
		p := reader.open("/ui/data/key?key=a/b/10:00")
		for _, a := range p.all("#main a") {
			target, err := p.Request.URL.Parse(attribute(a, "href"))
			must(t, err)
			reader.open(target.RequestURI())
		}
		reader.open(p.link("a/b/")).wantRows("10:00")
	})
}
