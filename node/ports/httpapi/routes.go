package httpapi

import (
	"cmp"
	_ "embed"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/executor"
)

//go:embed openapi.yaml
var openAPI []byte

// route is one operation of openapi.yaml.
type route struct {
	method, path string
	serve        func(*exchange) error // returns an error only if it has not responded
	params       []string              // the query parameters that it accepts
	repeatable   []string              // those of them that may be given more than once
	conditions   []string              // the conditional headers that it accepts
	body         bool
	public       bool // it needs no credentials
	keepAlive    bool // no rate limit refuses it (UL3)
	renews       bool // it only sets a TTL
}

// keyPattern ends the path of a route that takes the rest of the path as a key.
const keyPattern = "{key}"

var (
	readParams     = []string{"consistency", "session", "max_age", "snapshot"}
	rangeParams    = []string{"database", "prefix", "from", "to"}
	countParams    = slices.Concat(rangeParams, readParams, []string{"piecewise", "consistent"})
	scanParams     = slices.Concat(countParams, []string{"separator", "reverse", "keys_only", "any_type", "limit", "cursor"})
	probeParams    = []string{"serving"}
	bothConditions = []string{ifMatch, ifNoneMatch}
)

var routes = slices.Concat(
	keyRoutes("/v1/kv/", "/v1/key",
		route{method: http.MethodGet, serve: (*exchange).get, params: readParams, conditions: bothConditions},
		route{method: http.MethodHead, serve: (*exchange).get, params: readParams, conditions: bothConditions},
		route{method: http.MethodPut, serve: (*exchange).put, params: []string{"ttl", "owner"}, conditions: bothConditions, body: true},
		route{method: http.MethodPatch, serve: (*exchange).changeTTL, params: []string{"ttl"}, conditions: []string{ifMatch}, renews: true},
		route{method: http.MethodDelete, serve: (*exchange).delete, conditions: bothConditions},
	),
	keyRoutes("/v1/counters/", "/v1/counter",
		route{method: http.MethodPost, serve: (*exchange).add, params: []string{"by", "ttl"}},
	),
	[]route{
		{method: http.MethodGet, path: "/v1/kv", serve: (*exchange).scan, params: scanParams},
		{method: http.MethodHead, path: "/v1/kv", serve: (*exchange).scan, params: scanParams},
		{method: http.MethodDelete, path: "/v1/kv", serve: (*exchange).deleteRange, params: slices.Concat(rangeParams, []string{"all"})},
		{method: http.MethodGet, path: "/v1/count", serve: (*exchange).count, params: countParams},
		{method: http.MethodPost, path: "/v1/snapshots", serve: (*exchange).openSnapshot,
			params: slices.Concat(rangeParams, []string{"key"}), repeatable: []string{"key", "prefix"}},
		{method: http.MethodDelete, path: "/v1/snapshots/{snapshot}", serve: (*exchange).closeSnapshot},
		{method: http.MethodPost, path: "/v1/owners/{owner}", serve: (*exchange).renewOwner, params: []string{"expect"}, keepAlive: true},
		{method: http.MethodDelete, path: "/v1/owners/{owner}", serve: (*exchange).closeOwner},
		{method: http.MethodPost, path: "/v1/txn", serve: (*exchange).txn, params: []string{"database"}, body: true},
		{method: http.MethodGet, path: "/v1/watch", serve: (*exchange).watch,
			params: []string{"key", "prefix", "from", "to", "keys_only", "any_type", "events", "ids", "position", "since", "until", "previous", "database"}, repeatable: []string{"key", "prefix"}},
		{method: http.MethodGet, path: "/v1/openapi.yaml", serve: (*exchange).describe, public: true},
		{method: http.MethodHead, path: "/v1/openapi.yaml", serve: (*exchange).describe, public: true},
		{method: http.MethodGet, path: "/healthz", serve: (*exchange).live, public: true},
		{method: http.MethodHead, path: "/healthz", serve: (*exchange).live, public: true},
		{method: http.MethodGet, path: "/readyz", serve: (*exchange).ready, params: probeParams, public: true},
		{method: http.MethodHead, path: "/readyz", serve: (*exchange).ready, params: probeParams, public: true},
		{method: http.MethodGet, path: "/primary", serve: (*exchange).primary, params: probeParams, public: true},
		{method: http.MethodHead, path: "/primary", serve: (*exchange).primary, params: probeParams, public: true},
	},
)

// keyRoutes offers each route twice: with the key after a prefix of the path, and with the key in
// the query, for the keys that clients and proxies would change in a path.
func keyRoutes(prefix, queryPath string, templates ...route) (all []route) {
	for _, inPath := range templates {
		inPath.params = append([]string{"database"}, inPath.params...)
		inQuery := inPath
		inPath.path = prefix + keyPattern
		inQuery.path, inQuery.params = queryPath, append([]string{"key"}, inQuery.params...)
		all = append(all, inPath, inQuery)
	}
	return all
}

// dispatch checks a request and serves it. It reads the body last, so a client that has sent
// Expect: 100-continue learns of most refusals before it sends one.
func (x *exchange) dispatch() error {
	if err := cmp.Or(checkHost(x.server.hosts, x.r.Host), x.admitOrigin()); err != nil {
		return err
	}
	if x.isPreflight() {
		return x.preflight()
	}
	route, err := x.findRoute()
	if err != nil {
		return err
	}
	if !route.public {
		if err := x.authenticate(); err != nil {
			return err
		}
		if err := x.limit(route); err != nil {
			return err
		}
	}
	if x.query, err = parseQuery(x.r.URL.RawQuery, route.params, route.repeatable...); err != nil {
		return err
	}
	if key, ok := x.query["key"]; ok {
		x.key = []byte(key)
	}
	if x.query.has("database") {
		db, err := x.query.integer("database", 0, 0, int64(database.Count-1))
		if err != nil {
			return err
		}
		x.ctx = database.With(x.ctx, database.Number(db))
	}
	if err := x.refuseUnused(route); err != nil {
		return err
	}
	return route.serve(x)
}

// findRoute matches the path as it was sent, which http.ServeMux would clean first (H3).
func (x *exchange) findRoute() (*route, error) {
	sent := cmp.Or(x.r.URL.RawPath, x.r.URL.Path)
	var methods []string
	for i := range routes {
		route := &routes[i]
		prefix, _, hasKey := strings.Cut(route.path, "{") // the key, the name of an owner, or a token
		switch {
		case !strings.HasPrefix(sent, prefix) || !hasKey && sent != prefix:
		case route.method != x.r.Method:
			methods = append(methods, route.method)
		default:
			x.key = []byte(x.r.URL.Path[len(prefix):])
			return route, nil
		}
	}
	if methods == nil {
		return nil, noRoute.errorf("there is no route %.255q; /v1/openapi.yaml lists the routes", sent)
	}
	allowed := strings.Join(methods, ", ")
	x.w.Header().Set("Allow", allowed)
	return nil, methodNotAllowed.errorf("this route does not support %.32s; use %s", x.r.Method, allowed)
}

func (x *exchange) authenticate() error {
	credentials := executor.Credentials{Port: "http", Remote: x.r.RemoteAddr}
	if x.r.TLS != nil && !x.crossOrigin { // a browser presents its certificate for any page (H1)
		credentials.Certificates = x.r.TLS.PeerCertificates
	}
	authorization, _, err := x.header("Authorization")
	if err != nil {
		return err
	}
	if scheme, token, _ := strings.Cut(authorization, " "); strings.EqualFold(scheme, "Bearer") {
		credentials.Token = strings.TrimSpace(token)
	}
	ctx, err := x.executor.Authenticate(x.ctx, credentials)
	if err == nil {
		x.ctx = ctx
	} else if errors.Is(err, kverr.Overloaded) { // the user has too many connections
		x.w.Header().Set("Connection", "close")
	}
	return err
}

// refuseUnused refuses the headers and bodies whose sender expects an effect that the route does not
// have (H4).
func (x *exchange) refuseUnused(route *route) error {
	for _, name := range []string{ifMatch, ifNoneMatch, ifUnmodifiedSince, "Content-Range"} {
		overridden := name == ifUnmodifiedSince && x.r.Header[ifMatch] != nil // RFC 9110, section 13.1.4
		if x.r.Header[name] != nil && !overridden && !slices.Contains(route.conditions, name) {
			return invalid.errorf("%s %s does not support the header %s", route.method, route.path, name)
		}
	}
	for _, encoding := range x.r.Header.Values("Content-Encoding") {
		if !strings.EqualFold(encoding, "identity") {
			return unsupportedEncoding.errorf("the node does not decode bodies; remove the header Content-Encoding")
		}
	}
	if route.body || x.r.ContentLength == 0 {
		return nil
	}
	if _, err := x.readBody(0); err != nil { // a chunked body may turn out to be empty
		return invalid.errorf("%s %s does not accept a body; put the parameters in the URL", route.method, route.path)
	}
	return nil
}

func (x *exchange) describe() error {
	x.respond(http.StatusOK, "application/yaml", openAPI)
	return nil
}
