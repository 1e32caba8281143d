package httpport

import "testing"

func TestListsOfETagsFollowRFC9110(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		current := a.put("k", "v").etag()
		for _, tc := range []struct {
			list   string
			status int
		}{
			{`"1", , ` + current, 304}, {", " + current + " ,", 304}, {`"a,b",W/` + current, 304}, {`""` + "\t,\t" + current, 304},
			{`"a,b"`, 200}, {`","`, 200}, {`"1", , "2"`, 200},
			// A list without a tag usually comes from an unset variable, and must not disable the condition.
			{"", 400}, {", ,", 400},
			{`"1" "2"`, 400}, {`"1`, 400}, {`"1"x`, 400}, {`"1", 2`, 400}, {`"1", *`, 400}, {"W/", 400},
		} {
			if got := a.get("k", "If-None-Match: "+tc.list).StatusCode; got != tc.status {
				t.Errorf("If-None-Match: %s answered %d, want %d", tc.list, got, tc.status)
			}
		}
	})
}

func TestIfMatchOverridesIfUnmodifiedSince(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		const since = "If-Unmodified-Since: Sat, 01 Jan 1994 00:00:00 GMT"
		first := "If-Match: " + a.put("k", "1").etag()
		a.do("PUT", "/v1/kv/k", "2", first, since).want(204)
		a.do("PUT", "/v1/kv/k", "3", first, since).wantProblem(412, "condition-failed")
		a.do("POST", "/v1/counters/k", "", first, since).wantProblem(400, "invalid")
		a.get("k", "If-Match: *", since).wantBody("2")
	})
}

func TestHEADHasTheHeadersOfGET(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.put("k", "v")
		for _, target := range []string{"/v1/kv/k", "/v1/key?key=k", "/v1/kv?limit=1", "/v1/openapi.yaml"} {
			get, head := a.do("GET", target, "").want(200), a.do("HEAD", target, "").wantBody("")
			if head.ContentLength != int64(len(get.body)) || head.Header.Get("Content-Type") != get.Header.Get("Content-Type") {
				t.Errorf("%s: HEAD has %v, but GET has %v", target, head.Header, get.Header)
			}
		}
	})
}
