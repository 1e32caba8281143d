package httpport

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestEveryNodeServesEveryKey(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4, Shards: 4}, func(t *testing.T, c *nodetest.Cluster) {
		for i := range 16 {
			writer, reader, key := newCaller(t, c, i%4, nil), newCaller(t, c, i/4, nil), fmt.Sprint("key", i)
			written := writer.put(key, "value")
			if read := reader.get(key).wantBody("value"); read.etag() != written.etag() {
				t.Errorf("wrote %s and read %s", written.etag(), read.etag())
			}
			if head := reader.do("HEAD", "/v1/kv/"+key, "").wantBody(""); head.ContentLength != 5 || head.etag() != written.etag() {
				t.Errorf("HEAD has the header %v", head.Header)
			}
			reader.do("DELETE", "/v1/kv/"+key, "").want(204)
			writer.get(key).wantProblem(404, "not-found")
		}
	})
}

func TestH3EveryKeyIsReachable(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		kv, err := client.Open(t.Context(), a.cluster.Servers[0].Address(), client.WithDialer(a.cluster.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		var allBytes []byte
		for b := range 256 {
			allBytes = append(allBytes, byte(b))
		}
		longest := strings.Repeat("\xff", 4096)
		for _, tc := range [][2]string{
			{"a//b", "a//b"}, {"../x", "../x"}, {".", "."}, {"..", ".."}, {"a/./b", "a/./b"}, {"a/", "a/"}, {"/", "/"}, {"/a", "/a"},
			{"a%2Fb", "a/b"}, {"a%252Fb", "a%2Fb"}, {"a+b", "a+b"}, {"a%20b%3F%23", "a b?#"}, {"{tag}%2Fx", "{tag}/x"}, {"a;b", "a;b"},
			{url.PathEscape(string(allBytes)), string(allBytes)}, {url.PathEscape(longest), longest},
		} {
			path, key := tc[0], tc[1]
			conn := a.raw("PUT", "/v1/kv/"+path, fmt.Sprint("Content-Length: ", len(key)))
			conn.send(key)
			conn.response().want(204)
			if item, err := kv.Get(t.Context(), key); err != nil || string(item.Value) != key {
				t.Errorf("the path %.40q did not write the key %.40q: %v", path, key, err)
			}
			a.do("GET", "/v1/key?key="+url.QueryEscape(key), "").wantBody(key)
			a.do("DELETE", "/v1/key?key="+url.QueryEscape(key), "").want(204)
			a.raw("GET", "/v1/kv/"+path).response().wantProblem(404, "not-found")
		}
		a.put("empty", "")
		a.get("empty").wantBody("")
	})
}

func TestConditions(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		const path, failed = "/v1/kv/k", "condition-failed"
		a.do("PUT", path, "0", "If-Match: *").wantProblem(412, failed)
		a.do("PATCH", path+"?ttl=1h", "", "If-Match: *").wantProblem(412, failed)
		old := a.do("PUT", path, "1", "If-None-Match: *").want(204).etag()
		current := a.do("PUT", path, "2", "If-Match: "+old).want(204).etag()
		for _, header := range []string{"If-Match: " + old, "If-Match: W/" + current, `If-Match: "0"`, `If-Match: "x"`, `If-Match: "9007199254740992"`} {
			a.do("PUT", path, "3", header).wantProblem(412, failed)
			a.do("DELETE", path, "", header).wantProblem(412, failed)
			a.do("PATCH", path+"?ttl=1h", "", header).wantProblem(412, failed)
			a.get("k", header).wantProblem(412, failed)
		}
		if got := a.do("PUT", path, "3", "If-None-Match: *").want(412).etag(); got != current {
			t.Errorf("the refusal has the ETag %s, want %s", got, current)
		}
		for _, tags := range []string{current, "W/" + current, old + ", " + current, "*"} {
			a.get("k", "If-None-Match: "+tags).want(304)
		}
		a.get("k", "If-None-Match: "+old, "If-Match: "+current).wantBody("2")
		current = a.do("PATCH", path+"?ttl=1h", "", "If-Match: "+current).want(204).etag()
		a.do("DELETE", path, "", "If-Match: "+current).want(204)
		a.get("k", "If-None-Match: "+current).wantProblem(404, "not-found")
	})
}

func TestTTLs(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		expires := func(key string) string { return a.get(key).want(200).Header.Get("Ringfort-Expires") }
		for _, key := range []string{"set", "kept", "replaced", "removed", "extended"} {
			a.put(key+"?ttl=10", "v")
		}
		if at, err := time.Parse(time.RFC3339, expires("set")); err != nil || time.Until(at).Round(time.Second) != 10*time.Second {
			t.Errorf("the key expires at %v, %v", at, err)
		}
		a.put("kept?ttl=keep", "w")
		a.put("replaced", "w")
		a.do("PATCH", "/v1/kv/removed?ttl=none", "").want(204)
		a.do("PATCH", "/v1/kv/extended?ttl=1d", "").want(204)
		a.do("PATCH", "/v1/kv/absent?ttl=1d", "").wantProblem(404, "not-found")
		time.Sleep(12 * time.Second)
		a.get("set").want(404)
		a.get("kept").want(404)
		if expires("replaced") != "" || expires("removed") != "" || expires("extended") == "" {
			t.Error("a TTL was not changed")
		}
	})
}

func (a *caller) add(target string, want int64, headers ...string) response {
	a.t.Helper()
	r := a.do("POST", "/v1/counters/"+target, "", headers...).want(200)
	return r.wantBody(fmt.Sprintf(`{"value":%d,"version":%d}`+"\n", want, r.version()))
}

func TestCounters(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		a.add("n", 1)
		a.add("n?by=-3", -2)
		a.add("big?by=9223372036854775807", 1<<63-1)
		a.do("POST", "/v1/counters/big", "").wantProblem(409, "overflow")
		a.put("text", "x")
		a.do("POST", "/v1/counter?key=text", "").wantProblem(409, "not-a-number")

		const window = "window?by=2&ttl=10s"
		a.add(window, 2)
		time.Sleep(6 * time.Second)
		a.add(window, 4, "Idempotency-Key: a")
		a.add(window, 4, "Idempotency-Key: a")
		time.Sleep(6 * time.Second)
		a.add(window, 2)
	})
}

func TestConsistencyLevels(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		leader := leaderOf(c, shardOf(c, "k")).Index
		behind := (leader + 1) % 3
		writer, reader := newCaller(t, c, leader, nil), newCaller(t, c, behind, nil)
		old := writer.put("k", "old").Header.Get("Ringfort-Session")
		reader.get("k?consistency=bounded&max_age=1h").wantBody("old") // the replica learns how fresh it is
		c.Network.CutBoth(behind, leader)
		c.Network.CutBoth(behind, 3-leader-behind)
		fresh := writer.put("k", "new").Header.Get("Ringfort-Session")
		time.Sleep(2 * time.Second)
		for _, query := range []string{"consistency=any", "consistency=session&session=" + old, "consistency=bounded&max_age=1h"} {
			reader.get("k?" + query).wantBody("old")
		}
		for _, query := range []string{"", "consistency=session&session=" + fresh, "consistency=bounded&max_age=1s"} {
			reader.get("k?"+query).wantProblem(503, "unavailable")
			writer.get("k?" + query).wantBody("new")
		}
		// A token from a shard that is further ahead is served and never lowered.
		const ahead = "9007199254740991"
		if got := writer.get("k?consistency=session&session=" + ahead).wantBody("new").Header.Get("Ringfort-Session"); got != ahead {
			t.Errorf("the session went back to %s", got)
		}
	})
}

func TestARetryThroughAnotherNodeIsAppliedOnce(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *nodetest.Cluster) {
		leader := leaderOf(c, shardOf(c, "n"))
		other := newCaller(t, c, (leader.Index+1)%3, nil)
		newCaller(t, c, leader.Index, nil).raw("POST", "/v1/counters/n?by=5", "Idempotency-Key: first") // the response is never read
		time.Sleep(time.Second)
		first := other.get("n").wantBody("5").etag()
		leader.Crash(0, nil)
		time.Sleep(4 * time.Minute)
		if got := other.add("n?by=5", 5, "Idempotency-Key: first").etag(); got != first {
			t.Errorf("the retry has the version %s, want %s", got, first)
		}
		other.add("n?by=5", 10, "Idempotency-Key: second")
		other.do("POST", "/v1/counters/n?by=1", "", "Idempotency-Key: second").wantProblem(422, "idempotency-key-reused")
		other.get("n").wantBody("10")
		for range 2 {
			other.do("PUT", "/v1/kv/lock", "me", "If-None-Match: *", "Idempotency-Key: third").want(204)
		}
	})
}

func TestH5AnUnacknowledgedWriteHasAnUnknownOutcome(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		leader := leaderOf(c, shardOf(c, "n")).Index
		a := newCaller(t, c, leader, nil)
		a.add("n", 1)
		synctest.Wait()
		for i := range c.Servers {
			if i != leader {
				c.Network.Cut(i, leader) // the followers get the entry, but cannot acknowledge it
			}
		}
		r := a.do("POST", "/v1/counters/n", "", "Idempotency-Key: k").want(424)
		if p := decode[problem](t, r.body); p.Outcome != "unknown" || r.Header.Get("Retry-After") != "" {
			r.failf("want an unknown outcome that invites no retry")
		}
		if !strings.Contains(r.body, "may still be applied later") {
			r.failf("want a warning that the write may still be applied")
		}
		other := newCaller(t, c, (leader+1)%3, nil)
		other.get("n").wantBody("2")
		other.add("n", 2, "Idempotency-Key: k")
	})
}

func TestH5AWriteWithoutALeaderIsNotApplied(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		c.Servers[1].Crash(0, nil)
		c.Servers[2].Crash(0, nil)
		time.Sleep(10 * time.Second)
		r := newCaller(t, c, 0, nil).do("PUT", "/v1/kv/k", "v")
		if r.wantProblem(503, "unavailable"); r.Header.Get("Retry-After") == "" {
			r.failf("want Retry-After")
		}
	})
}
