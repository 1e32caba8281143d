package httpport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestAWatchSinceATimeWithPreviousValues(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		if _, err := a.cluster.SetSetting(t.Context(), "previous-values", "k"); err != nil {
			t.Fatal(err)
		}
		first := a.put("k", "1").version()
		time.Sleep(5 * time.Second)
		a.put("k", "2")
		second := fmt.Sprintf(`"value":"2","previous":{"found":true,"value":"1","version":%d}}`, first)
		for query, want := range map[string]string{
			"since=1999-01-01T00:00:00Z&previous=true": `"value":"1","previous":{"found":false}}`,
			"since=3s&previous=true":                   second,
			"since=1d":                                 `"value":"1"}`,
		} {
			if got := a.watch(query).await("change"); !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", query, got, want)
			}
		}
		s := a.watch("since=1h")
		s.change()
		if set := a.watch("since=1h", "Last-Event-ID: "+s.lastID).change(); set.Changes[0].Value != "2" {
			t.Errorf("after reconnecting: %+v", set)
		}
		for _, query := range []string{"since=", "since=yesterday", "since=2999-01-01T00:00:00Z", "since=1h&position=" + s.lastID, "previous=true&keys_only=true"} {
			a.do("GET", "/v1/watch?"+query, "").wantProblem(400, "invalid")
		}
		if _, err := a.cluster.SetSetting(t.Context(), "history-keep", "0s"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for range 4 {
			a.put("k", strings.Repeat("x", 1<<20))
		}
		refused := a.do("GET", "/v1/watch?since=1h", "")
		refused.wantProblem(410, "compacted")
		if !strings.Contains(refused.body, `"retained_since":"20`) {
			t.Errorf("got %s", refused.body)
		}
	})
}

func TestHF9_SinceCountsBackFromShardTime(t *testing.T) {
	var skews nodetest.Skews
	skews.Set(0, 24*time.Hour) // shard time then differs from time.Now
	withCluster(t, nodetest.Options{Nodes: 1, Clock: skews.Clock}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		a.put("k", "old")
		time.Sleep(5 * time.Second)
		a.put("k", "new")
		if set := a.watch("since=3s").change(); set.Changes[0].Value != "new" {
			t.Errorf("got %+v", set)
		}
	})
}

func TestAWatchUntilNowEnds(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		start := "since=1h"
		for _, value := range []string{"1", "2"} {
			a.put("k", value)
			a.put("other", "v")
			s := a.watch("prefix=k&until=now&" + start)
			if set := s.change(); set.Changes[0].Value != value {
				t.Errorf("got %+v, want the value %s", set, value)
			}
			if s.await("end"); s.next().name != "" {
				t.Error("the stream continues after its end")
			}
			start = "position=" + s.lastID
		}
		a.watch("until=now&" + start).await("end")
		for _, query := range []string{"until=now", "since=1h&until=", "since=1h&until=1m"} {
			a.do("GET", "/v1/watch?"+query, "").wantProblem(400, "invalid")
		}
	})
}
