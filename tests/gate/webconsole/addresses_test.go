package webconsole

import (
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func (p page) wantOtherConsoles(want string) {
	p.browser.t.Helper()
	var links []string
	for _, a := range p.all("#elsewhere a") {
		links = append(links, rawText(a)+"="+attribute(a, "href"))
	}
	if got := strings.Join(links, " "); got != want {
		p.failf("the other consoles are %q, want %q", got, want)
	}
}

func TestPagesKnowTheAddressesOfOtherNodes(t *testing.T) {
	o := nodetest.Options{Nodes: 4, Shards: 1, Configure: func(i int, c *config.Config) {
		switch i {
		case 0:
			c.AdvertiseHTTP, c.RedisListen = "outside.test:80", "n1.test:7701"
		case 2:
			c.AdvertiseHTTP, c.RedisListen, c.AdvertiseRedis = "[2001:db8::3]:8080", "n3.test:7701", "outside.test:6379"
		case 3:
			c.HTTPListen, c.AdvertiseHTTP = "", "unused.test:80" // It reports no address.
		}
	}}
	withCluster(t, o, func(t *testing.T, c cluster, b *browser) {
		const n2, n3 = "n2=//n2.test:7601/ui/", "n3=//[2001:db8::3]:8080/ui/"
		for _, target := range []string{"/ui/", "/ui/data", "/ui/data/key?key=missing", "/ui/missing"} {
			b.get(target).wantOtherConsoles(n2 + " " + n3)
		}
		b.get("/ui/", "Host: outside.test").want(http.StatusOK)
		b.open("/ui/nodes").wantText("#addresses tbody",
			"n1 outside.test:80 n1.test:7701 n2 n2.test:7601 – n3 [2001:db8::3]:8080 outside.test:6379 n4 – –")

		c.Servers[1].Crash(0, rand.New(rand.NewPCG(1, 0)))
		time.Sleep(5 * time.Second)
		b.open("/ui/nodes").wantText("#addresses .stale", "n2 Stale n2.test:7601").wantOtherConsoles(n3 + " " + n2)
		b.open("/ui/consoles").wantOtherConsoles(n3 + " " + n2)
	})
}

func TestUI1_OnlyUsersLearnOfOtherConsoles(t *testing.T) {
	withSecureCluster(t, nodetest.Options{}, func(t *testing.T, c cluster) {
		c.withToken("reader", 0).open("/ui/data").wantOtherConsoles("n2=//n2.test:7601/ui/ n3=//n3.test:7601/ui/")
		c.withToken("", 0).get("/ui/").want(http.StatusUnauthorized).wantOtherConsoles("")
	})
}
