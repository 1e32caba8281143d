package httpapi

import (
	"net/http"
	"slices"
	"strings"
)

// This file makes the exception to H1 for the origins that the operator has named.

const (
	corsMethods         = "GET, HEAD, PUT, PATCH, DELETE, POST"
	corsRequestHeaders  = "Authorization, Content-Type, If-Match, If-None-Match, Idempotency-Key, Last-Event-ID"
	corsResponseHeaders = "*" // the wildcard works because credentials are never allowed
	// corsMaxAge is how many seconds a browser may reuse a preflight. Each request is checked anyway.
	corsMaxAge = "600"
)

// admitOrigin refuses a page of another origin, unless that is allowed. Then it lets the page read the
// response, including an error.
func (x *exchange) admitOrigin() error {
	err := checkOrigin(x.r)
	origins := x.r.Header.Values("Origin")
	if err == nil || len(origins) != 1 || !x.server.allowsOrigin(origins[0]) {
		return err
	}
	x.crossOrigin = true
	h := x.w.Header()
	h.Set("Access-Control-Allow-Origin", origins[0])
	h.Set("Access-Control-Expose-Headers", corsResponseHeaders)
	h.Set("Vary", "Origin")
	return nil
}

func (s *Server) allowsOrigin(origin string) bool {
	return slices.ContainsFunc(s.origins, func(allowed string) bool { return strings.EqualFold(allowed, origin) })
}

func (x *exchange) isPreflight() bool {
	return x.crossOrigin && x.r.Method == http.MethodOptions && x.r.Header.Get("Access-Control-Request-Method") != ""
}

// preflight needs no credentials, because browsers send none. The answer is the same for every path, so
// that a page can read the error of a wrong one.
func (x *exchange) preflight() error {
	h := x.w.Header()
	h.Set("Access-Control-Allow-Methods", corsMethods)
	h.Set("Access-Control-Allow-Headers", corsRequestHeaders)
	h.Set("Access-Control-Max-Age", corsMaxAge)
	x.respond(http.StatusNoContent, "", nil)
	return nil
}
