package webconsole

import (
	"net/http"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestAProxyThatChangesTheHostGetsAPageThatSaysSo(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, _ cluster, b *browser) {
		b.put("k", "v")
		f := b.open("/ui/data/edit?key=k").form()
		for _, tc := range []struct{ host, origin, want string }{
			{"127.0.0.1:7601", "http://localhost:8080", `Host is "127.0.0.1:7601"`},
			{"localhost", "http://localhost:8080", `Host is "localhost"`},
			{"upstream", "http://localhost:8080", "--http-allowed-hosts"},
			{"localhost", "<script>", `"<script>"`},
		} {
			p := f.submit("Host: "+tc.host, "Origin: "+tc.origin).want(http.StatusForbidden)
			p.wantText("#main", tc.want, "proxy", "Nothing was changed").wantText("#header", "Ringfort")
			// A page of another site can read this response, so it must reveal and load nothing.
			policy := p.Header.Get("Content-Security-Policy")
			if !strings.HasPrefix(p.Header.Get("Content-Type"), "text/html") || !strings.HasPrefix(policy, "sandbox") ||
				strings.Contains(p.body, "n1") || len(p.all("script"))+len(p.all("link")) > 0 {
				p.failf("want a sandboxed page of its own; the header is %v", p.Header)
			}
		}
	})
}
