package httpport

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func (a *caller) wantNotReady(reason string) {
	a.t.Helper()
	a.do("GET", "/healthz", "").wantBody("ok\n")
	a.do("HEAD", "/readyz", "").want(503)
	if p := a.do("GET", "/readyz", "").wantProblem(503, "unavailable"); !strings.Contains(p.Detail, reason) {
		a.t.Errorf("the reason is %q, want %q", p.Detail, reason)
	}
}

func TestANodeIsReadyWhenThePortServesKeys(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) { a.do("GET", "/readyz", "").wantBody("ok\n") })

	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{Nodes: 1, Configure: func(_ int, c *config.Config) { c.HTTPListen = addressOf(c.Name) }})
		if err := c.Servers[0].Start(); err != nil {
			t.Fatal(err)
		}
		newCaller(t, c, 0, nil).wantNotReady("uninitialized")
	})
}
