package httpport

import (
	"net/http"
	"testing"

	"github.com/ringfort/ringfort/internal/database"
)

func TestACrossSlotErrorNamesTheKeysOfTheDatabase(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		body := `{"then": [{"op": "del", "key": "a"}, {"op": "del", "key": "b"}]}`
		a.do("POST", "/v1/txn?database=7", body).wantAdvice(400, "cross-slot", `keys "a" (slot 15495) and "b"`)
	})
}

func TestDB3_AParameterSelectsTheDatabase(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		alias := string(database.Number(1).Store([]byte("k")))
		watch := a.watch("database=1")
		watch.await("progress")
		a.put(alias, "zero")
		a.put("k?database=1", "one")
		if got := watch.change().Changes[0].Key; got != "k" {
			t.Errorf("the watch delivered %q", got)
		}
		a.get(alias).wantBody("zero")
		a.get("k").want(http.StatusNotFound)
		a.do("DELETE", "/v1/kv?all=true", "").want(http.StatusOK)
		a.get("k?database=1").wantBody("one")
		a.get("k?database=16").want(http.StatusBadRequest)

		a.put("e?database=2&owner=o&ttl=10s", "")
		a.do("DELETE", "/v1/owners/o", "").want(http.StatusOK)
		a.get("e?database=2").want(http.StatusNotFound)
	})
}
