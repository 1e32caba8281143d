package httpport

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// allowedOrigin is the only origin that a response of any test may admit.
const allowedOrigin = "https://app.example"

var fromAllowedPage = []string{"Origin: " + allowedOrigin, "Sec-Fetch-Site: cross-site"}

func TestH1AnAllowedOriginReachesOnlyTheAPI(t *testing.T) {
	allow := func(_ int, c *config.Config) { c.HTTPAllowedOrigins = []string{allowedOrigin} }
	withCluster(t, nodetest.Options{Nodes: 1, Configure: allow}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		for _, r := range []response{
			a.do("PUT", "/v1/kv/k", "v", fromAllowedPage...).want(204),
			a.get("missing", fromAllowedPage...).want(404),
		} {
			if r.Header.Get("Access-Control-Allow-Origin") != allowedOrigin || r.Header.Get("Access-Control-Expose-Headers") != "*" {
				r.failf("the page cannot read this: %v", r.Header)
			}
		}
		for _, headers := range [][]string{
			{"Origin: http://app.example"}, {"Origin: https://app.example:8443"}, {"Origin: https://app.example.test"}, {"Origin: null"},
			{"Sec-Fetch-Site: cross-site"}, {"Origin: " + allowedOrigin, "Origin: https://other.example"},
		} {
			a.get("k", headers...).wantProblem(403, "cross-origin")
		}
		a.get("k", append(fromAllowedPage, "Host: rebound.example")...).wantProblem(403, "host-not-allowed")
		console := a.open("GET", "/ui/data", "", fromAllowedPage...)
		if console.Body.Close(); console.StatusCode != 403 || console.Header.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("the console answered %d with %v", console.StatusCode, console.Header)
		}
	})
}

func TestH1AnAllowedOriginNeedsAToken(t *testing.T) {
	withSecureCluster(t, func(t *testing.T, c *cluster) {
		preflight := c.withToken("anonymous", 0).open("OPTIONS", "/v1/kv/a/k", "", append(fromAllowedPage, "Access-Control-Request-Method: PUT")...)
		preflight.Body.Close()
		if h := preflight.Header; preflight.StatusCode != 204 || h.Get("Access-Control-Allow-Origin") != allowedOrigin ||
			!strings.Contains(h.Get("Access-Control-Allow-Methods"), "PUT") || !strings.Contains(h.Get("Access-Control-Allow-Headers"), "Authorization") {
			t.Errorf("the preflight got %d with %v", preflight.StatusCode, h)
		}
		browser := c.withCertificate("root", 0)
		browser.do("POST", "/v1/counters/a/n", "", fromAllowedPage...).wantProblem(401, "unauthenticated")
		browser.token = c.Tokens["both"]
		browser.do("POST", "/v1/counters/a/n", "", fromAllowedPage...).want(200)
		browser.do("POST", "/v1/counters/b/n", "", fromAllowedPage...).wantProblem(403, "denied")
	})
}
