package httpapi

import (
	"net/http"
	"strings"

	"github.com/ringfort/ringfort/internal/hostnames"
)

// This file keeps web pages out. A browser reaches loopback and private addresses for any page that
// it shows, and presents a client certificate without being asked to, so authentication is not enough.

// proxyAdvice names the usual innocent cause of a refusal.
const proxyAdvice = "a proxy must pass on the client's Host header with its port (in nginx: proxy_set_header Host $http_host)"

// checkHost refuses a name that its owner may have pointed at this node to make a page count as
// same-origin (H1).
func checkHost(hosts hostnames.Set, host string) error {
	name, allowed := hosts.Check(host)
	if allowed {
		return nil
	}
	return hostNotAllowed.errorf("this node does not accept the host name %.255q; use its IP address, or add the name to --http-allowed-hosts; %s", name, proxyAdvice)
}

// checkOrigin refuses a request that a browser has made for a page of another origin (H1). Unlike
// http.CrossOriginProtection, it also applies to reads.
func checkOrigin(r *http.Request) error { return checkOriginOf(r, r.TLS != nil) }

func checkOriginOf(r *http.Request, secure bool) error {
	for _, site := range r.Header.Values("Sec-Fetch-Site") {
		if site != "same-origin" && site != "none" {
			return crossOrigin.errorf("requests from pages of other origins are not allowed (Sec-Fetch-Site is %.64q)", site)
		}
	}
	for _, origin := range r.Header.Values("Origin") {
		// A plain listener may be behind a proxy that terminates TLS, so it accepts both schemes.
		same := strings.EqualFold(origin, "https://"+r.Host) || !secure && strings.EqualFold(origin, "http://"+r.Host)
		if !same {
			return crossOrigin.errorf("requests from pages of other origins are not allowed (Origin is %.255q, but Host is %.255q); %s",
				origin, r.Host, proxyAdvice)
		}
	}
	return nil
}

// confine sets the headers that every response has (H2). They also cover the reads for which a
// browser sends neither of the headers that checkOrigin looks at.
func confine(h http.Header) {
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'; frame-ancestors 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
}

// KeepPagesOut gives the handler of another port the same defenses. Behind TLS it accepts any host name,
// because a browser has then checked the name against the node's certificate.
func KeepPagesOut(next http.Handler, hosts hostnames.Set, secure bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		confine(w.Header())
		if err := checkHost(hosts, r.Host); err != nil && !secure {
			http.Error(w, err.Error(), http.StatusMisdirectedRequest)
		} else if err := checkOriginOf(r, secure); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}
