// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package httpapi

import "slices"

// Route is what the external tests may know about a route.
type Route struct {
	Inputs       []string // query parameters and conditional headers, sorted
	Body, Public bool
}

// Routes returns the routes by their method and path, as in "GET /v1/kv".
func Routes() map[string]Route {
	all := make(map[string]Route)
	for _, r := range routes {
		inputs := slices.Concat(r.params, r.conditions)
		slices.Sort(inputs)
		all[r.method+" "+r.path] = Route{inputs, r.body, r.public}
	}
	return all
}

// OpenAPI is the embedded file.
var OpenAPI = openAPI

// ProblemOf returns how an error is reported.
func ProblemOf(err error) (status int, code, outcome string) {
	p := problemOf(err)
	return p.Status, p.Code, p.Outcome
}
