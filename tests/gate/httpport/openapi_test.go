package httpport

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/httpapi"
)

// object is a mapping in openapi.yaml.
type object = map[string]any

var spec = sync.OnceValue(func() (root object) {
	if err := yaml.Unmarshal(httpapi.OpenAPI, &root); err != nil {
		panic(err)
	}
	return root
})

// at descends through mappings and follows references. It returns nil if there is no such mapping.
func at(from any, path ...string) object {
	o, _ := from.(object)
	if ref, ok := o["$ref"].(string); ok {
		if o = at(spec(), strings.Split(ref, "/")[1:]...); o == nil {
			panic("openapi.yaml has no " + ref)
		}
	}
	if len(path) == 0 {
		return o
	}
	return at(o[path[0]], path[1:]...)
}

func list(v any) []any {
	l, _ := v.([]any)
	return l
}

func schemaNamed(name string) object { return at(spec(), "components", "schemas", name) }

func TestOpenAPIListsExactlyTheRoutes(t *testing.T) {
	described := make(map[string]httpapi.Route)
	for path, item := range at(spec(), "paths") {
		for method, operation := range at(item) {
			if method == "parameters" || method == "description" {
				continue
			}
			op := at(operation)
			route := httpapi.Route{Body: op["requestBody"] != nil, Public: op["security"] != nil}
			for _, p := range slices.Concat(list(at(item)["parameters"]), list(op["parameters"])) {
				if name := at(p)["name"].(string); at(p)["in"] == "query" || strings.HasPrefix(name, "If-") {
					route.Inputs = append(route.Inputs, name)
				}
			}
			slices.Sort(route.Inputs)
			described[strings.ToUpper(method)+" "+path] = route
		}
	}
	if diff := gocmp.Diff(httpapi.Routes(), described); diff != "" {
		t.Errorf("-routes +openapi.yaml:\n%s", diff)
	}
}

// A generated client would promise a body that never arrives. checkResponse compares a HEAD response
// with the description of GET, so the two must otherwise agree.
func TestOpenAPIDescribesHeadAsGetWithoutABody(t *testing.T) {
	for path, item := range at(spec(), "paths") {
		head := at(item, "head", "responses")
		for status, described := range head {
			if at(described)["content"] != nil {
				t.Errorf("HEAD %s has a body with status %s", path, status)
			}
			if at(item, "get", "responses", status) == nil {
				t.Errorf("GET %s lacks the status %s of HEAD", path, status)
			}
		}
		if diff := gocmp.Diff(at(item, "get", "responses", "200", "headers"), at(head, "200", "headers")); head != nil && diff != "" {
			t.Errorf("headers of %s, -GET +HEAD:\n%s", path, diff)
		}
	}
}

func TestOpenAPIIsServed(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.do("GET", "/v1/openapi.yaml", "").wantBody(string(httpapi.OpenAPI))
	})
}

func TestH5OnlyAnUnknownOutcomeIsReportedAsOne(t *testing.T) {
	for _, kind := range kverr.Kinds() {
		status, code, outcome := httpapi.ProblemOf(kverr.New(kind, "test"))
		if (outcome == "unknown") != kind.Applied() || (status == http.StatusFailedDependency) != kind.Applied() {
			t.Errorf("%v is reported as %d with outcome %s", kind, status, outcome)
		}
		if err := validate(code, at(schemaNamed("Problem"), "properties", "code")); err != nil {
			t.Errorf("%v: %v", kind, err)
		}
	}
}

// checkResponse requires that openapi.yaml describes a response, and that it is confined (H2).
func checkResponse(t *testing.T, r response) {
	t.Helper()
	for name, want := range map[string]string{
		"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff", "Cross-Origin-Resource-Policy": "same-origin",
		"Content-Security-Policy": "sandbox; default-src 'none'; frame-ancestors 'none'", "Access-Control-Allow-Credentials": "",
	} {
		if got := r.Header.Get(name); got != want {
			r.failf("%s is %q, want %q", name, got, want)
		}
	}
	if got := r.Header.Get("Access-Control-Allow-Origin"); got != "" && (got != allowedOrigin || got != r.Request.Header.Get("Origin")) {
		r.failf("the response admits the origin %q", got)
	}
	described := describedResponse(r)
	for name, header := range at(described, "headers") {
		if value := r.Header.Get(name); value != "" || at(header)["required"] == true {
			if err := validate(value, at(header, "schema")); err != nil {
				r.failf("header %s: %v", name, err)
			}
		}
	}
	contentType, parameters, _ := strings.Cut(r.Header.Get("Content-Type"), "; ")
	if strings.HasPrefix(contentType, "text/") && parameters != "charset=utf-8" {
		r.failf("%s does not declare UTF-8, so some clients decode it as Latin-1", contentType)
	}
	content := at(described, "content", contentType)
	if content == nil && (contentType != "" || described["content"] != nil) {
		r.failf("openapi.yaml does not describe the content type %q", contentType)
	}
	schema := at(content, "schema")
	if content != nil && schema == nil {
		r.failf("openapi.yaml has no schema for %s", contentType)
	}
	if strings.HasSuffix(contentType, "json") && r.Request.Method != "HEAD" {
		checkJSON(t, r.body, schema)
		if r.StatusCode >= 400 && r.StatusCode != decode[struct{ Status int }](t, r.body).Status {
			r.failf("the member status differs")
		}
	}
}

func describedResponse(r response) object {
	r.t.Helper()
	path := regexp.MustCompile(`(?s)^(/v1/(?:kv|counters)/).*`).ReplaceAllString(cmp.Or(r.Request.URL.RawPath, r.Request.URL.Path), "$1{key}")
	if strings.HasPrefix(path, "/v1/owners/") {
		path = "/v1/owners/{owner}"
	}
	if strings.HasPrefix(path, "/v1/snapshots/") {
		path = "/v1/snapshots/{snapshot}"
	}
	method := strings.ToLower(r.Request.Method)
	if method == "head" { // it has the status and the headers of a GET
		method = "get"
	}
	responses := at(spec(), "paths", path, method, "responses")
	status := strconv.Itoa(r.StatusCode)
	switch {
	case responses == nil && r.StatusCode >= 400:
		return at(spec(), "components", "responses", "Problem")
	case responses[status] != nil:
		return at(responses, status)
	case !strings.Contains(fmt.Sprint(at(responses, "default")["description"]), status+" ("):
		r.failf("openapi.yaml does not describe this status")
	}
	return at(responses, "default")
}

func checkJSON(t *testing.T, text string, schema object) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var v any
	if err := cmp.Or(decoder.Decode(&v), validate(v, schema)); err != nil {
		t.Fatalf("%.300s does not match openapi.yaml: %v", text, err)
	}
}

// validate implements the part of JSON Schema that openapi.yaml uses for bodies and headers. It also
// refuses members that are not described.
func validate(v any, schema object) error {
	if schema == nil {
		return fmt.Errorf("%.100v is not described", v)
	}
	if choices := list(schema["oneOf"]); choices != nil {
		var failures []error
		for _, choice := range choices {
			if err := validate(v, at(choice)); err != nil {
				failures = append(failures, err)
			}
		}
		if len(failures) != len(choices)-1 {
			return fmt.Errorf("not exactly one choice matches: %v", failures)
		}
		return nil
	}
	if parts := list(schema["allOf"]); parts != nil {
		return validate(v, mergeObjects(parts))
	}
	if enum := list(schema["enum"]); enum != nil && !slices.Contains(enum, v) {
		return fmt.Errorf("%v is not one of %v", v, enum)
	}
	var kind string
	var err error
	switch v := v.(type) {
	case nil:
		kind = "null"
	case bool:
		kind = "boolean"
	case string:
		kind, err = "string", validateString(v, schema)
	case json.Number:
		if kind = "number"; !slices.Contains(list(schema["type"]), any(kind)) {
			kind, err = "integer", validateInteger(v, schema)
		}
	case []any:
		kind = "array"
		for _, element := range v {
			err = cmp.Or(err, validate(element, at(schema, "items")))
		}
	case object:
		kind, err = "object", validateObject(v, schema)
	}
	if schema["type"] != kind && !slices.Contains(list(schema["type"]), any(kind)) {
		return fmt.Errorf("got %s, want %v", kind, schema["type"])
	}
	return err
}

// mergeObjects returns one schema with the members of all parts, because each part alone would refuse
// those of the others.
func mergeObjects(parts []any) object {
	var required []any
	properties := object{}
	for _, part := range parts {
		required = append(required, list(at(part)["required"])...)
		maps.Copy(properties, at(part, "properties"))
	}
	return object{"type": "object", "required": required, "properties": properties}
}

func validateString(s string, schema object) (err error) {
	if pattern, ok := schema["pattern"].(string); ok && !regexp.MustCompile(pattern).MatchString(s) {
		return fmt.Errorf("%q does not match %s", s, pattern)
	}
	if schema["format"] == "date-time" {
		_, err = time.Parse(time.RFC3339, s)
	}
	return err
}

func validateInteger(number json.Number, schema object) error {
	n, err := number.Int64()
	least, hasLeast := schema["minimum"].(int)
	most, hasMost := schema["maximum"].(int)
	if hasLeast && n < int64(least) || hasMost && n > int64(most) {
		return fmt.Errorf("%d is out of range", n)
	}
	return err
}

func validateObject(o, schema object) error {
	for _, name := range list(schema["required"]) {
		if _, ok := o[name.(string)]; !ok {
			return fmt.Errorf("%s is missing", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o)) {
		if err := validate(o[name], at(schema, "properties", name)); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
