package httpapi

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"strings"
)

const consolePath = "/ui/"

func (s *Server) isConsole(r *http.Request) bool {
	opensRoot := r.URL.Path == "/" && (r.Method == http.MethodGet || r.Method == http.MethodHead)
	return s.console != nil && (opensRoot || strings.HasPrefix(r.URL.Path+"/", consolePath))
}

// serveConsole applies H1 to the console, whose pages replace the content security policy of H2. Another
// site may link to a page, since it can neither read the result nor change anything that way.
func (x *exchange) serveConsole() error {
	err := checkHost(x.server.hosts, x.r.Host)
	if followsLink := x.r.Method == http.MethodGet && x.r.Header.Get("Sec-Fetch-Dest") == "document"; !followsLink {
		err = cmp.Or(err, checkOrigin(x.r))
	}
	switch {
	case err != nil:
		x.refusePage(problemOf(err))
	case !strings.HasPrefix(x.r.URL.Path, consolePath):
		http.Redirect(x.w, x.r, consolePath, http.StatusFound)
	default:
		x.server.console.ServeHTTP(x.w, x.r)
	}
	return nil
}

// refusalPage loads nothing, because its requests would be refused too, and reveals nothing about the
// node, because another site may be reading it. The console's script looks for the two ids.
const refusalPage = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Request refused · Ringfort</title>
<header id="header">Ringfort</header>
<main id="main" tabindex="-1">
<h1>Request refused</h1>
<p role="alert">Nothing was changed, because %s.</p>
<p>Error code: <code>%s</code></p>
</main>
</html>
`

func (x *exchange) refusePage(p *problem) {
	x.respond(p.Status, "text/html; charset=utf-8", fmt.Appendf(nil, refusalPage, html.EscapeString(p.Detail), p.Code))
}
