package command

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// The replies are compared with those of Redis in tests/redis. These tests cover what a client cannot see.

func testTime() time.Time { return time.Unix(1000, 0) }

var testEnv = &Env{
	Now:           testTime,
	ShardTime:     testTime,
	MaxValueBytes: func() int { return 1 << 20 },
}

// compile returns false for a request that the server would refuse before it reaches this package.
func compile(request string) (p Plan, keys [][]byte, valid bool) {
	args := bytes.Split([]byte(request), []byte(" "))
	i := slices.IndexFunc(All, func(c *Command) bool { return Is(args[0], c.Name) })
	if i < 0 || !All[i].Accepts(len(args)) {
		return p, nil, false
	}
	p = All[i].Plan(testEnv, args)
	return p, p.Keys(All[i].Keys(args)), true
}

func mustCompile(t *testing.T, requests string) (plans []Plan) {
	t.Helper()
	for request := range strings.SplitSeq(requests, "; ") {
		p, _, valid := compile(request)
		if !valid {
			t.Fatalf("invalid request %q", request)
		}
		plans = append(plans, p)
	}
	return plans
}

// newView has the key a, which expires, and lacks the key b.
func newView() *View {
	return NewView(testEnv, [][]byte{[]byte("a"), []byte("b")}, []*kvv1.Answer{{Found: true, Value: []byte("1"), Version: 7, ExpiresUs: 2e9}, {}}, Source{})
}

func TestCommitDependsOnExactlyWhatWasRead(t *testing.T) {
	for requests, want := range map[string]string{
		"get a; exists b":     "",
		"set a x nx":          "",
		"set a x":             "put a EXPIRY_NONE",
		"set a x; get a":      "put a EXPIRY_NONE",
		"set a x keepttl":     "if a, put a EXPIRY_AT",
		"get b; set a x ex 5": "if b, put a EXPIRY_AFTER",
		"set a x nx; set b x": "if a, put b EXPIRY_NONE",
		"del b; set a x":      "if b, put a EXPIRY_NONE",
		"del a b":             "if b, if a, delete a EXPIRY_NONE", // b has the lower slot
		"incr a":              "if a, put a EXPIRY_AT",
		"rename a b":          "if a, delete a EXPIRY_NONE, put b EXPIRY_AT",
		"copy a b":            "if b, if a, put b EXPIRY_AT",
		"expire b 5; set a x": "if b, put a EXPIRY_NONE",
		"expireat a 999":      "if a, delete a EXPIRY_NONE", // the answer tells no time
		"set b x exat 1001":   "put b EXPIRY_AT",
		"msetnx b x":          "if b, put b EXPIRY_NONE",
	} {
		v := newView()
		for _, p := range mustCompile(t, requests) {
			v.Run(&p)
		}
		var got []string
		txn := v.Commit().GetTxn()
		for _, c := range txn.GetCompares() {
			got = append(got, "if "+string(c.Key))
		}
		for _, l := range txn.GetThen() {
			got = append(got, map[kvv1.OperationKind]string{kindPut: "put ", kindDelete: "delete "}[l.Kind]+string(l.Key)+" "+l.Expiry.String())
		}
		if got := strings.Join(got, ", "); got != want {
			t.Errorf("%s: got %q, want %q", requests, got, want)
		}
	}
}

// Shards may have different times, and a TTL is measured by that of its own.
func TestEachKeyOfAViewHasTheTimeOfItsShard(t *testing.T) {
	txn := &kvv1.Txn{Then: []*kvv1.Leaf{{Key: []byte("a")}, {Key: []byte("b")}}} // slots 15495 and 3300
	answers := LeafAnswers(txn, &kvv1.Answer{
		Leaves:   []*kvv1.LeafAnswer{{Found: true, ExpiresUs: 1000e6}, {Found: true, ExpiresUs: 4100e6}},
		Versions: []*kvv1.ArcVersion{{Arc: &kvv1.Arc{To: 8192}, Version: 4000e6}, {Arc: &kvv1.Arc{From: 8192, To: 16384}, Version: 900e6}},
	})
	v := NewView(testEnv, [][]byte{[]byte("a"), []byte("b")}, answers, Source{})
	for _, p := range mustCompile(t, "ttl a; ttl b") {
		if got := v.Run(&p); got.Int != 100 {
			t.Errorf("the TTL of %s is %d, want 100", p.Ops[0].Key, got.Int)
		}
	}
}

func TestAViewBoundsTheValuesThatItProduces(t *testing.T) {
	v, p := newView(), mustCompile(t, "setrange a 1000000 x")[0]
	for range maxViewWork/1000000 + 1 {
		v.Run(&p)
	}
	if !v.Aborted().IsError() {
		t.Error("the view was not aborted")
	}
}

func TestOnlyUnconditionalWritesAreCombined(t *testing.T) {
	for requests, want := range map[string]bool{
		"incr a; expire a 5; ping; pttl a": true,
		"set a x; expireat a 5; get b":     true,
		"expireat a 5; get a":              false,
		"get a; get b":                     false,
		"set a x nx":                       false,
		"set a x; append a y":              false,
		"mset a x":                         true,
		"msetnx a x":                       false,
		"get a; del a":                     false,
		"incr a; del b":                    true,
	} {
		if _, combined := Combine(mustCompile(t, requests), nil, nil); combined != want {
			t.Errorf("%s: want %t", requests, want)
		}
	}
}

func TestOnlyCommandsWithoutEffectMayBeRetried(t *testing.T) {
	code := func(request string, kinds ...kverr.Kind) string {
		answers := make([]*kvv1.Answer, len(kinds))
		for i, kind := range kinds {
			if answers[i] = new(kvv1.Answer); kind != kverr.None {
				answers[i] = refusal(kvv1.ErrorKind(kind))
			}
		}
		code, _, _ := strings.Cut(string(mustCompile(t, request)[0].Finish(answers).Text), " ")
		return code
	}
	for _, tc := range []struct{ got, want string }{
		{code("set a x", kverr.Unavailable), "TRYAGAIN"},
		{code("set a x", kverr.OutcomeUnknown), "OUTCOMEUNKNOWN"},
		{code("del a b", kverr.Overloaded), "TRYAGAIN"},
		{code("del a b", kverr.OutcomeUnknown), "OUTCOMEUNKNOWN"},
		{code("mget a b", kverr.None, kverr.Unavailable), "TRYAGAIN"},
	} {
		if tc.got != tc.want {
			t.Errorf("got %s, want %s", tc.got, tc.want)
		}
	}
}

// No arguments make a command panic, touch a key that it does not declare, or write if it says it reads.
func FuzzCommands(f *testing.F) {
	for _, c := range All {
		for _, args := range []string{"", " a", " a 1", " a b", " a -1 1", " not a b", " a 1 -9 -1 bit", " a x ex 9 get nx", " a incrby i5 #3 -9"} {
			f.Add(c.Name + args)
		}
	}
	f.Fuzz(func(t *testing.T, request string) {
		p, keys, valid := compile(request)
		if !valid {
			return
		}
		keys = slices.CompactFunc(slices.SortedFunc(slices.Values(keys), bytes.Compare), bytes.Equal)
		stored := &kvv1.Answer{Found: true, Value: []byte("10"), Version: 1}
		v := NewView(testEnv, keys, slices.Repeat([]*kvv1.Answer{stored}, len(keys)), Source{})
		protocol.NewWriter(new(bytes.Buffer)).Write(v.Run(&p))
		name, _, _ := strings.Cut(request, " ")
		writes := slices.ContainsFunc(All, func(c *Command) bool { return Is([]byte(name), c.Name) && c.Flags&Writes != 0 })
		if v.Commit() != nil && !writes {
			t.Fatal("a command that only reads has written")
		}
		if string(stored.Value) != "10" { // the row cache shares these bytes
			t.Fatal("the stored value was modified in place")
		}
	})
}
