package httpport

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestH1OtherOriginsAndHostsReachNoRoute(t *testing.T) {
	allow := func(_ int, c *config.Config) { c.HTTPAllowedHosts = []string{"kv.example"} }
	withCluster(t, nodetest.Options{Nodes: 1, Configure: allow}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		before := a.put("a/k", "1").etag()
		for header, code := range map[string]string{
			"Host: rebound.example:7601":          "host-not-allowed",
			"Host: localhost.rebound.example":     "host-not-allowed",
			"Host: 127.0.0.1.rebound.example":     "host-not-allowed",
			"Origin: http://other.example":        "cross-origin",
			"Origin: http://n1.test:8080":         "cross-origin",
			"Origin: http://n1.test:7601.example": "cross-origin",
			"Origin: null":                        "cross-origin",
			"Sec-Fetch-Site: cross-site":          "cross-origin",
			"Sec-Fetch-Site: same-site":           "cross-origin",
		} {
			for _, row := range matrix {
				row.send(a, header).want(403)
			}
			p := a.do("OPTIONS", "/v1/kv/a/k", "", header, "Access-Control-Request-Method: PUT").wantProblem(403, code)
			if code == "host-not-allowed" && !strings.Contains(p.Detail, "--http-allowed-hosts") {
				t.Errorf("the refusal does not name the setting: %s", p.Detail)
			}
		}
		for _, header := range []string{
			"Host: KV.example.:80", "Host: localhost", "Host: 127.0.0.1:7601", "Host: [::1]:7601",
			"Origin: http://n1.test:7601", "Sec-Fetch-Site: same-origin", "Sec-Fetch-Site: none",
		} {
			if a.get("a/k", header).wantBody("1").etag() != before {
				t.Fatal("a refused request was applied")
			}
		}
	})
}

// checkResponse checks the other headers, on every response of every test.
func TestH2ValuesAreNeverRendered(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		const html = "<!DOCTYPE html><script>alert(1)</script>"
		a.do("PUT", "/v1/kv/page.html", html, "Content-Type: text/html").want(204)
		h := a.get("page.html", "Accept: text/html").wantBody(html).Header
		if h.Get("Content-Type") != "application/octet-stream" || h.Get("Content-Disposition") != "attachment" {
			t.Errorf("the header is %v", h)
		}
	})
}

func TestH4MistakesAreRefused(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		for _, row := range matrix {
			separator := map[bool]string{true: "&", false: "?"}[strings.Contains(row.target, "?")]
			a.do(row.method(), row.target+separator+"typo=1", row.body).want(400)
		}
		for _, request := range [][]string{
			{"PUT /v1/kv/k?ttl=1s&ttl=2s"}, {"PUT /v1/kv/k?ttl="}, {"PUT /v1/kv/k?ttl=0"}, {"PUT /v1/kv/k?ttl=2562047h"}, {"PUT /v1/kv/k?ttl=1s;x"},
			{"PUT /v1/kv/k?key=other"}, {"PUT /v1/kv/"}, {"PUT /v1/key"}, {"PUT /v1/key?key=%zz"},
			{"PUT /v1/kv/k", "If-Match: 17"}, {"PUT /v1/kv/k", "If-Match: "}, {"PUT /v1/kv/k", `If-Match: "1", "2"`},
			{"PUT /v1/kv/k", `If-None-Match: "1"`}, {"PUT /v1/kv/k", "If-Match: *", "If-None-Match: *"},
			{"PUT /v1/kv/k", "If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT"}, {"PUT /v1/kv/k", "Content-Range: bytes 0-0/2"},
			{"PUT /v1/kv/k", "Idempotency-Key: "}, {"PUT /v1/kv/k", "Idempotency-Key: a", "Idempotency-Key: b"},
			{"PUT /v1/kv/k", "Idempotency-Key: " + strings.Repeat("x", 256)},
			{"PATCH /v1/kv/k"}, {"PATCH /v1/kv/k?ttl=keep"},
			{"POST /v1/counters/k?by=1.5"}, {"POST /v1/counters/k?by="}, {"POST /v1/counters/k", `If-Match: "1"`},
			{"GET /v1/kv/k?consistency=eventual"}, {"GET /v1/kv/k?consistency=session"}, {"GET /v1/kv/k?max_age=1s"},
			{"GET /v1/kv?limit=0"}, {"GET /v1/kv?limit=1001"}, {"GET /v1/kv?cursor=!"}, {"GET /v1/kv?separator=/&to=b"},
			{"GET /v1/kv?from=b&to=a"}, {"GET /v1/kv?prefix=a&from=b&to=a"}, {"GET /v1/kv?keys_only=yes"},
			{"GET /v1/watch?key="}, {"GET /v1/watch?key=a&prefix=a"}, {"GET /v1/watch?position="}, {"GET /v1/watch", "Last-Event-ID: 17"},
		} {
			method, target, _ := strings.Cut(request[0], " ")
			a.do(method, target, "", request[1:]...).wantProblem(400, "invalid")
		}
		a.do("POST", "/v1/counters/k", "by=5").wantProblem(400, "invalid")
		a.do("PUT", "/v1/kv/k", "v", "Content-Encoding: gzip").wantProblem(415, "unsupported-encoding")
		a.do("PUT", "/v1/kv/"+strings.Repeat("k", 4097), "v").wantProblem(413, "too-large")
		for _, path := range []string{"/", "/v1/kvx", "//v1/kv/k", "/v1/kv%2Fk", "/v1/txn/"} {
			a.do("PUT", path, "v").wantProblem(404, "no-route")
		}
		r := a.do("POST", "/v1/kv/k", "v")
		if r.wantProblem(405, "method-not-allowed"); r.Header.Get("Allow") != "GET, HEAD, PUT, PATCH, DELETE" {
			t.Errorf("Allow is %q", r.Header.Get("Allow"))
		}
		if items := a.page("").Items; len(items) > 0 {
			t.Errorf("refused requests wrote %+v", items)
		}
	})
}

func TestBodies(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		const limit = 1 << 20
		a.do("PUT", "/v1/kv/form", "ttl=1s&a=%20+", "Content-Type: application/x-www-form-urlencoded").want(204)
		a.get("form").wantBody("ttl=1s&a=%20+")

		conn := a.raw("PUT", "/v1/kv/k", "Content-Length: 1", "Expect: 100-continue")
		if status := conn.head().StatusCode; status != 100 {
			t.Fatalf("got %d, want 100", status)
		}
		conn.send("v")
		conn.response().want(204)

		start := time.Now()
		a.raw("PUT", "/v1/kv/k", fmt.Sprint("Content-Length: ", limit+1), "Expect: 100-continue").response().wantProblem(413, "too-large")
		a.raw("PUT", "/v1/kv/k?typo", "Content-Length: 1").response().wantProblem(400, "invalid")
		if waited := time.Since(start); waited > time.Second {
			t.Errorf("the refusals waited %v for their bodies", waited)
		}

		chunked := func(size int) response {
			conn := a.raw("PUT", "/v1/kv/chunked", "Transfer-Encoding: chunked")
			conn.send(fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", size, strings.Repeat("x", size)))
			return conn.response()
		}
		chunked(limit).want(204)
		chunked(limit+1).wantProblem(413, "too-large")
		a.get("chunked").wantBody(strings.Repeat("x", limit))

		conn = a.raw("PUT", "/v1/kv/k", "Content-Length: 10")
		conn.send("cut off")
		synctest.Wait()
		conn.Close()
		time.Sleep(time.Second)
		a.get("k").wantBody("v")

		if status := a.raw("GET", "/v1/kv/k", "Padding: "+strings.Repeat("x", 72<<10)).head().StatusCode; status != 431 {
			t.Errorf("a huge header got %d", status)
		}
	})
}

func TestH6SlowSendersAreCut(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		start, conn := time.Now(), a.dial()
		conn.send("GET /v1/kv/k HTTP/1.1\r\n")
		if _, _ = io.ReadAll(conn); time.Since(start) != 5*time.Second {
			t.Errorf("an unfinished header was tolerated for %v", time.Since(start))
		}

		start, conn = time.Now(), a.raw("PUT", "/v1/kv/k", "Content-Length: 100")
		for range 3 {
			time.Sleep(3 * time.Second)
			conn.send("x")
		}
		if conn.response().wantProblem(408, "too-slow"); time.Since(start) != 10*time.Second {
			t.Errorf("a trickling body was tolerated for %v", time.Since(start))
		}

		conn = a.raw("PUT", "/v1/kv/k", fmt.Sprint("Content-Length: ", 1<<20))
		for range 8 { // slow, but within the limit
			time.Sleep(9 * time.Second)
			conn.send(strings.Repeat("x", 128<<10))
		}
		conn.response().want(204)
	})
}

// Clients that stall are charged for what they hold, which stops large requests but not small ones.
// When they are cut, the memory is free again.
func TestH6StalledClientsHoldBoundedMemory(t *testing.T) {
	large := strings.Repeat("x", 1_000_000)
	for name, stall := range map[string]func(*caller){
		"upload": func(a *caller) { a.raw("PUT", "/v1/kv/k", fmt.Sprint("Content-Length: ", len(large))).send(large[1:]) },
		"value":  func(a *caller) { a.raw("GET", "/v1/kv/large") },
		"page":   func(a *caller) { a.raw("GET", "/v1/kv") },
		"event":  func(a *caller) { a.raw("GET", "/v1/watch?key=large") },
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nodetest.Options{Nodes: 1, Configure: smallMemory}, func(t *testing.T, c *nodetest.Cluster) {
				a := newCaller(t, c, 0, nil)
				a.put("large", large)
				for range 32 {
					stall(a)
					time.Sleep(10 * time.Millisecond)
				}
				if name == "page" { // a scan needs memory of its own, so pages alone leave room for a few values
					for range 4 {
						a.raw("GET", "/v1/kv/large")
						time.Sleep(10 * time.Millisecond)
					}
				}
				if name == "event" {
					a.put("large", large)
					time.Sleep(time.Second)
				}
				a.do("PUT", "/v1/kv/k", large).wantProblem(429, "overloaded")
				a.put("small", "v")
				time.Sleep(15 * time.Second)
				a.put("k", large)
			})
		})
	}
}

func TestH6AnAnnouncedBodyCostsNothing(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Configure: smallMemory}, func(t *testing.T, c *nodetest.Cluster) {
		a := newCaller(t, c, 0, nil)
		for range 40 {
			a.raw("PUT", "/v1/kv/k", fmt.Sprint("Content-Length: ", 1<<20))
		}
		synctest.Wait()
		a.put("k", strings.Repeat("x", 1<<20))
	})
}

func TestStoppingEndsWatchesAndFinishesRequests(t *testing.T) {
	withNode(t, func(t *testing.T, a *caller) {
		watch := a.watch("")
		finishing := a.raw("PUT", "/v1/kv/k", "Content-Length: 1")
		endless := a.raw("PUT", "/v1/kv/k", fmt.Sprint("Content-Length: ", 1<<20))
		synctest.Wait()
		start, stopped := time.Now(), make(chan time.Duration, 1)
		go func() {
			_ = a.cluster.Servers[0].Stop() // it may report that a request was cut
			stopped <- time.Since(start)
		}()
		watch.wantEnd("unavailable")
		finishing.send("v")
		finishing.response().want(204)
		for range 7 {
			endless.send(strings.Repeat("x", 128<<10))
			time.Sleep(5 * time.Second)
		}
		if took := <-stopped; took > 15*time.Second {
			t.Errorf("stopping took %v", took)
		}
	})
}
