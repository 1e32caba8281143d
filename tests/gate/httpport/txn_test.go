package httpport

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

type txnResult struct {
	Succeeded     bool
	FailedCompare int `json:"failed_compare"`
	Version       uint64
	Results       []any
	ResultsLost   bool `json:"results_lost"`
	VersionsLost  bool `json:"versions_lost"`
}

func (a *caller) txn(body string, headers ...string) txnResult {
	a.t.Helper()
	return decode[txnResult](a.t, a.do("POST", "/v1/txn", body, headers...).want(200).body)
}

func TestTransactions(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		old := a.put("{t}a?ttl=1h", "old").version()
		r := a.do("POST", "/v1/txn", `{"then": [
			{"op": "put", "key": "{t}a", "value_hex": "ff", "keep_ttl": true, "prev": true},
			{"op": "add", "key": "{t}n", "by": -4},
			{"op": "expire", "key": "{t}n", "ttl": "1m"},
			{"op": "persist", "key": "{t}n"},
			{"op": "get", "key": "{t}n"},
			{"op": "del", "key": "{t}x", "prev": true},
			{"op": "put", "key": "{t}b", "value": "", "ttl": "1m"}]}`, "Content-Type: application/x-www-form-urlencoded")
		version := a.get("{t}a").wantBody("\xff").version()
		r.wantBody(fmt.Sprintf(`{"succeeded":true,"version":%d,"results":[`+
			`{"op":"put","key":"{t}a","previous":{"value":"old","version":%d}},{"op":"add","key":"{t}n","number":-4},`+
			`{"op":"expire","key":"{t}n","found":true},{"op":"persist","key":"{t}n","found":true},`+
			`{"op":"get","key":"{t}n","found":true,"value":"-4","version":%[1]d,"expires":null},`+
			`{"op":"del","key":"{t}x","previous":null},{"op":"put","key":"{t}b"}]}`+"\n", version, old))
		for _, key := range []string{"{t}a", "{t}b"} {
			if a.get(key).Header.Get("Ringfort-Expires") == "" {
				t.Errorf("%s has no TTL", key)
			}
		}
		a.do("POST", "/v1/txn", `{"then": [{"op": "del", "key": "{t}n"}, {"op": "add", "key": "{t}a", "by": 1}]}`).wantProblem(409, "not-a-number")
		a.get("{t}n").wantBody("-4")
	})
}

func TestCrossSlotTransactions(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *nodetest.Cluster) {
		if shardOf(c, "a") == shardOf(c, "b") {
			t.Fatal("the keys are in one shard")
		}
		const body = `{"cross_slot": true, "if": [{"key": "a", "absent": true}],
			"then": [{"op": "put", "key": "a", "value": "x"}, {"op": "add", "key": "b", "by": 5}], "else": [{"op": "get", "key": "b"}]}`
		a := newCaller(t, c, 0, nil)
		r := a.do("POST", "/v1/txn", body, "Idempotency-Key: k")
		versionA, versionB := a.get("a").wantBody("x").version(), a.get("b").version()
		r.wantBody(fmt.Sprintf(`{"succeeded":true,"version":0,"results":[{"op":"put","key":"a","version":%d},`+
			`{"op":"add","key":"b","number":5,"version":%d}]}`+"\n", versionA, versionB))
		if session := decode[uint64](t, r.Header.Get("Ringfort-Session")); session < max(versionA, versionB) {
			t.Errorf("the session is at %d, the writes at %d and %d", session, versionA, versionB)
		}
		for node := range c.Servers {
			b := newCaller(t, c, node, nil)
			if again := b.txn(body, "Idempotency-Key: k"); !again.Succeeded || !again.VersionsLost || len(again.Results) != 2 {
				t.Errorf("the repetition on node %d got %+v", node, again)
			}
			if next := b.txn(body); next.Succeeded || next.FailedCompare != 1 || len(next.Results) != 1 {
				t.Errorf("a new request on node %d got %+v", node, next)
			}
		}
		a.do("POST", "/v1/txn", `{"cross_slot": true, "then": [{"op": "del", "key": "b"}, {"op": "add", "key": "a", "by": 1}]}`).wantProblem(409, "not-a-number")
		a.get("b").wantBody("5")

		r = a.do("POST", "/v1/txn", `{"cross_slot": true, "then": [{"op": "put", "key": "a", "value": ""}]}`)
		r.wantBody(fmt.Sprintf(`{"succeeded":true,"version":%d,"results":[{"op":"put","key":"a","version":%[1]d}]}`+"\n", a.get("a").version()))
	})
}

func TestComparisons(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		version := a.put("k", "5").version()
		holds := map[string]bool{`"present": true`: true, `"absent": true`: false}
		for delta := -1; delta <= 1; delta++ {
			for is, want := range map[string]bool{"=": delta == 0, "!=": delta != 0, "<": delta > 0, ">": delta < 0} {
				holds[fmt.Sprintf(`"is": %q, "value": "%d"`, is, 5+delta)] = want
				holds[fmt.Sprintf(`"is": %q, "version": %d`, is, int64(version)+int64(delta))] = want
			}
		}
		for compare, want := range holds {
			r := a.txn(`{"if": [{"key": "k", "present": true}, {"key": "k", ` + compare + `}], "else": [{"op": "get", "key": "k"}]}`)
			if r.Succeeded != want || (r.FailedCompare == 2) == want || (len(r.Results) == 1) == want {
				t.Errorf("%s: %+v", compare, r)
			}
		}
	})
}

func TestARepeatedTransactionMayLoseOnlyItsResults(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.put("{t}big", strings.Repeat("x", 6<<10))
		const body = `{"if": [{"key": "{t}big", "absent": true}], "else": [{"op": "get", "key": "{t}big"}, {"op": "add", "key": "{t}n", "by": 1}]}`
		first, again := a.txn(body, "Idempotency-Key: k"), a.txn(body, "Idempotency-Key: k")
		if first.ResultsLost || !again.ResultsLost || again.Version != first.Version || again.FailedCompare != 1 {
			t.Errorf("the repetition got %+v", again)
		}
		a.get("{t}n").wantBody("1")
	})
}

func smallMemory(_ int, c *config.Config) { c.MaxClientMemory = 32 << 20 }

func TestH5ResultsThatExceedTheMemoryAreNoError(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Configure: smallMemory}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		a.put("k", strings.Repeat("\x00", 1<<20)) // six times as long in JSON
		if r := a.txn(`{"then": [{"op": "del", "key": "k", "prev": true}]}`); !r.Succeeded || !r.ResultsLost {
			t.Errorf("succeeded: %v, results lost: %v", r.Succeeded, r.ResultsLost)
		}
		a.get("k").want(404)
	})
}

func TestBadTransactions(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		for _, tc := range []struct {
			body         string
			status       int
			code, detail string
		}{
			{``, 400, "invalid", "not closed"},
			{`{}`, 400, "invalid", "no operations"},
			{`{"than": []}`, 400, "invalid", "than"},
			{`{"then": [{"op": "get", "key": ""}]}`, 400, "invalid", "empty"},
			{`{"then": [{"op": "expire", "key": "a", "ttl": "2562047h"}]}`, 400, "invalid", "TTL"},
			{`{"then": [{"op": "get", "key": "a"}, {"op": "get", "key": "b"}]}`, 400, "cross-slot", "hash tag"},
			{`{"cross_slot": false, "then": [{"op": "get", "key": "a"}, {"op": "get", "key": "b"}]}`, 400, "cross-slot", "set cross_slot to true"},
			{`{"cross_slot": 1, "then": [{"op": "get", "key": "a"}]}`, 400, "invalid", "true or false"},
			{strings.Repeat("[", 1<<20), 400, "invalid", "nested"},
			{`{"then": [` + strings.Repeat("{},", 1<<18) + `{}]}`, 413, "too-large", "32665"},
			{`{"then": [{"op": "put", "key": "a", "value": "` + strings.Repeat("x", 1<<20+1) + `"}]}`, 413, "too-large", "limits"},
		} {
			if p := a.do("POST", "/v1/txn", tc.body).wantProblem(tc.status, tc.code); !strings.Contains(p.Detail, tc.detail) {
				t.Errorf("%.80s: %s, want %q", tc.body, p.Detail, tc.detail)
			}
		}
	})
}

func TestATransactionOfTenThousandKeys(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		var compares, puts []string
		for i := range 10_000 {
			compares = append(compares, fmt.Sprintf(`{"key": "%050d", "absent": true}`, i))
			puts = append(puts, fmt.Sprintf(`{"op": "put", "key": "%050d", "value": "%0256d"}`, i, i))
		}
		r := a.txn(`{"cross_slot": true, "if": [` + strings.Join(compares, ",") + `], "then": [` + strings.Join(puts, ",") + `]}`)
		if !r.Succeeded || len(r.Results) != len(puts) {
			t.Errorf("succeeded %t with %d results", r.Succeeded, len(r.Results))
		}
	})
}
