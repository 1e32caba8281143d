package httpport

import (
	"strings"
	"testing"
)

func TestHF10_ASlowEventStreamGetsNoPurgedChange(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		slow := a.watch("database=1")
		for range 6 { // more than the connection takes, and less than the queue
			a.put("k?database=1", strings.Repeat("x", 100_000))
		}
		a.put("k?database=1", "secret")
		a.put("k?database=1", "replaced")
		current := a.watch("database=1")
		if err := a.cluster.PurgeHistory(t.Context()); err != nil {
			t.Fatal(err)
		}
		e := slow.next()
		for ; e.name == "change" || e.name == "progress"; e = slow.next() {
			if strings.Contains(e.data, "secret") {
				t.Fatalf("the stream has sent %s", e.data)
			}
		}
		if p := decode[problem](t, e.data); p.Code != "compacted" {
			t.Errorf("the watch ended with %+v", p)
		}
		a.put("k?database=1", "later")
		if set := current.change(); set.Changes[0].Value != "later" {
			t.Errorf("a watch that has missed nothing got %+v", set)
		}
	})
}
