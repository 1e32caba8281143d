package httpport

import (
	"strings"
	"testing"
)

func TestCollectionsAreNeverStrings(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		contains := func(got, want string) {
			t.Helper()
			if !strings.Contains(got, want) || strings.Contains(got, `"value`) {
				t.Errorf("got %s, want %s and no value", got, want)
			}
		}
		values, keys, all := a.watch("key=h"), a.watch("key=h&keys_only&events=put"), a.watch("key=h&any_type")
		a.cluster.RunCommand(t, "h", "hset a 1 b 2")
		values.wantEnd("wrong-type")
		contains(keys.await("change"), `[{"type":"put","key":"h","collection":"hash"}]`)
		contains(all.await("change"), `[{"type":"collection","key":"h","collection":"hash"}]`)
		for _, r := range [][3]string{
			{"GET", "/v1/kv/h"}, {"GET", "/v1/kv"}, {"POST", "/v1/counter?key=h"},
			{"POST", "/v1/txn", `{"then": [{"op": "get", "key": "h"}]}`},
			{"POST", "/v1/txn", `{"cross_slot": true, "then": [{"op": "del", "key": "b"}, {"op": "get", "key": "h"}]}`},
		} {
			contains(a.do(r[0], r[1], r[2]).wantProblem(409, "wrong-type").Detail, "Redis hash")
		}
		for _, query := range []string{"keys_only", "any_type", "any_type&separator=/"} {
			contains(a.do("GET", "/v1/kv?"+query, "").want(200).body, `"collection":"hash","elements":2}`)
		}
		a.do("PATCH", "/v1/kv/h?ttl=1s", "").want(204)
		contains(all.await("change"), "deadline")
		contains(all.await("change"), `"expire"`)
	})
}

func TestAWatchResumesAfterACollection(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		stopped := a.watch("key=h")
		a.cluster.RunCommand(t, "h", "hset a 1")
		a.put("h", "text")
		after := decode[map[string]any](t, stopped.await("problem"))["resume_after"].(string)
		if stopped.lastID == after {
			t.Error("an EventSource would skip the collection by itself")
		}
		if got := a.watch("key=h", "Last-Event-ID: "+after).change(); got.Changes[0].Value != "text" {
			t.Errorf("got %+v", got)
		}
	})
}
