package webconsole

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// markup leaves an attribute or a textarea, and opens an element that no page has.
const markup = `'"></textarea></title><xmp>`

// consoleOfANode matches the only links that may lead to another host.
var consoleOfANode = regexp.MustCompile(`^//n\d\.test:7601/ui/$`)

// wantInert requires that a page has no injected element, and nothing that its policy would block.
func (p page) wantInert() page {
	p.browser.t.Helper()
	if policy := p.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
		p.failf("the policy is %q", policy)
	}
	if len(p.all("xmp"))+len(p.all("style")) > 0 || p.text("script") != "" || strings.Contains(p.body, "ZgotmplZ") {
		p.failf("want no injected element, inline code or rejected value")
	}
	for n := range p.root.Descendants() {
		for _, a := range n.Attr {
			isURL := a.Key == "src" || a.Key == "href" || a.Key == "action"
			if n.Data == "a" && a.Key == "href" && consoleOfANode.MatchString(a.Val) {
				continue
			}
			if a.Key == "style" || strings.HasPrefix(a.Key, "on") || isURL && strings.Contains(a.Val, "//") {
				p.failf("<%s> has %s=%q", n.Data, a.Key, a.Val)
			}
		}
	}
	return p
}

func TestMarkupStaysText(t *testing.T) {
	o := nodetest.Options{Nodes: 2, ReplicationFactor: 1, Configure: func(i int, c *config.Config) {
		c.Name, c.Zone = fmt.Sprint(markup, i), fmt.Sprint(markup, "zone", i)
	}}
	withCluster(t, o, func(t *testing.T, c cluster, b *browser) {
		key := "a/" + markup
		b.put("a/k", markup)
		b.put(key, markup)
		b.open(c.expand("/ui/actions/move?shard={shard}&from={node}")).form().submit().follow()
		b.awaitJob().wantText("#jobs", markup)
		b.makeHot(key)
		for _, target := range c.everyPage() {
			b.open(target).wantInert().wantText("#header", markup)
		}
		for target, selector := range map[string]string{
			"/ui/nodes": "#nodes", "/ui/events": ".timeline", "/ui/traffic": "#hot-keys", "/ui/data?prefix=a/": ".preview",
			"/ui/data?view=flat&prefix=" + url.QueryEscape(key): "#keys .key",
			"/ui/shards?node=" + url.QueryEscape(markup):        ".placement",
			"/ui/data/key" + keyQuery(key):                      "#value",
			"/ui/data/edit" + keyQuery(key):                     "#text",
			"/ui/data/delete" + keyQuery(key):                   "h1",
			"/ui/data/new?prefix=" + url.QueryEscape(markup):    "#header",
		} {
			b.open(target).wantInert().wantText(selector, markup)
		}
		b.open("/ui/data?prefix="+url.QueryEscape(key)).wantInert().wantText(".trail", "textarea><")
		taken := b.open("/ui/data/new").form().with("key", key, "value", markup)
		taken.submit().want(http.StatusConflict).wantInert().wantText("#current", markup)
		taken.with("ttl", markup).submit().want(http.StatusBadRequest).wantInert()
		b.open(c.expand("/ui/actions/drain?node={node}")).wantText("#command", `kvctl node drain ''\''"></textarea></title><xmp>`)
	})
}

func TestEverythingThatAPageLoadsIsServed(t *testing.T) {
	withNode(t, func(t *testing.T, b *browser) {
		p := b.open("/ui/")
		for _, n := range append(p.all("script"), p.all("link")...) {
			b.open(attribute(n, "src") + attribute(n, "href"))
		}
		for _, a := range p.all("#header a") {
			b.open(attribute(a, "href"))
		}
		b.get("/ui/ping").want(http.StatusNoContent)
		b.get("/ui/static/%2e%2e/templates/key.html").want(http.StatusNotFound)
	})
}

// scriptTimeout is how long main.js waits for a page.
const scriptTimeout = 4 * time.Second

func TestPagesLoadWithoutQuorum(t *testing.T) {
	for name, lose := range map[string]func(cluster, int){
		"stopped": func(c cluster, node int) { must(c.t, c.Servers[node].Stop()) },
		"silent":  func(c cluster, node int) { c.Network.CutBoth(0, node) },
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c cluster, b *browser) {
				b.put("a/k", "v")
				edit, split := b.open("/ui/data/edit?key=a/k").form(), b.open(c.expand("/ui/actions/split?shard={shard}")).form()
				for _, target := range c.everyPage() {
					if p := b.open(target); strings.Contains(p.text("#main"), "Stale") {
						p.failf("want no stale figures")
					}
				}
				lose(c, 1)
				lose(c, 2)
				time.Sleep(6 * time.Second)
				for _, target := range c.everyPage() {
					start := time.Now()
					if p := b.open(target).wantInert(); time.Since(start) >= scriptTimeout {
						p.failf("it took %v", time.Since(start))
					}
				}
				b.open("/ui/").wantText("#health", "problem", "n2").wantText("#main", "Incomplete")
				b.open("/ui/nodes").wantText("#nodes", "Unreachable", "Stale: figures from").wantText("#moves", "Stale: last updated")
				b.open("/ui/shards").wantText("#list", "Unavailable")
				b.open("/ui/events").wantText("#main", "Stale: last updated")
				b.open("/ui/data").wantText("#keys", "Not available")
				b.open("/ui/data/key?key=a/k").wantText("#main", "Not available")
				split.submit().want(http.StatusConflict).wantText(".obstacle", "has no leader")
				if p := edit.with("value", "mine").submit().wantText("#text", "mine"); p.StatusCode < 400 {
					p.failf("want a failure")
				}
			})
		})
	}
}

func TestPagesLoadBeforeTheClusterIsFormed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster{nodetest.New(t, servingHTTP(nodetest.Options{Nodes: 1})), t}
		must(t, c.Servers[0].Start())
		b := c.browser(0)
		for _, target := range c.everyPage() {
			if strings.HasPrefix(target, "/ui/shards/") {
				b.get(target).want(http.StatusNotFound)
			} else {
				b.open(target).wantInert()
			}
		}
		for _, target := range []string{"/ui/", "/ui/data", "/ui/data/key?key=k", "/ui/actions/drain?node={node}"} {
			b.open(c.expand(target)).wantText("#main", "kvctl cluster init")
		}
	})
}
