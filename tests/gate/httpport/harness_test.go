package httpport

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func addressOf(name string) string { return name + ".test:7601" }

// withCluster runs a test in a bubble with real nodes that serve HTTP.
func withCluster(t *testing.T, o nodetest.Options, test func(*testing.T, *nodetest.Cluster)) {
	configure := o.Configure
	o.Configure = func(i int, c *config.Config) {
		c.HTTPListen = addressOf(c.Name)
		if configure != nil {
			configure(i, c)
		}
	}
	synctest.Test(t, func(t *testing.T) { test(t, nodetest.Start(t, o)) })
}

// withNode runs a test against a cluster of one node.
func withNode(t *testing.T, test func(*testing.T, *caller)) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c *nodetest.Cluster) { test(t, newCaller(t, c, 0, nil)) })
}

// leaderOf waits for the leader of a shard.
func leaderOf(c *nodetest.Cluster, shard shardmap.ShardID) *nodetest.Server {
	for {
		for _, s := range c.Servers {
			if !s.Up() {
				continue
			}
			if g, ok := s.Node().Store().Group(shard); ok && g.Status().Ready {
				return s
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func shardOf(c *nodetest.Cluster, key string) shardmap.ShardID {
	record, _ := c.Servers[0].Node().Map().Lookup(shardmap.SlotOf([]byte(key)))
	return record.Shard
}

// caller sends requests to one node, and checks every response against openapi.yaml.
type caller struct {
	t               *testing.T
	cluster         *nodetest.Cluster
	scheme, address string
	token           string
	transport       *http.Transport
}

func newCaller(t *testing.T, c *nodetest.Cluster, node int, secure *tls.Config) *caller {
	a := &caller{t: t, cluster: c, scheme: "http", address: addressOf(c.Servers[node].Name)}
	if secure != nil {
		a.scheme = "https"
	}
	a.transport = &http.Transport{
		TLSClientConfig: secure, ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
	}
	t.Cleanup(a.transport.CloseIdleConnections)
	return a
}

// open sends a request with headers of the form "Name: value". It does not follow redirects.
func (a *caller) open(method, target, body string, headers ...string) *http.Response {
	a.t.Helper()
	r, err := http.NewRequestWithContext(a.t.Context(), method, a.scheme+"://"+a.address+target, strings.NewReader(body))
	if err != nil {
		a.t.Fatal(err)
	}
	if a.token != "" {
		r.Header.Set("Authorization", "Bearer "+a.token)
	}
	for _, header := range headers {
		if name, value, _ := strings.Cut(header, ": "); name == "Host" {
			r.Host = value
		} else {
			r.Header.Add(name, value)
		}
	}
	// net/http ends a request by setting a read deadline in the past and clearing it again. If the next
	// request arrives in between, an in-memory connection applies that deadline to it.
	synctest.Wait()
	resp, err := a.transport.RoundTrip(r)
	if err != nil {
		a.t.Fatalf("%s %.80s: %v", method, target, err)
	}
	return resp
}

// do sends a request and reads the response. Of an event stream it reads only the header.
func (a *caller) do(method, target, body string, headers ...string) response {
	a.t.Helper()
	r := readResponse(a.t, a.open(method, target, body, headers...))
	if r.StatusCode < 300 && strings.HasSuffix(target, "/txn") {
		checkJSON(a.t, body, schemaNamed("Txn"))
	}
	return r
}

type response struct {
	*http.Response
	t    *testing.T
	body string
}

func readResponse(t *testing.T, resp *http.Response) response {
	t.Helper()
	defer resp.Body.Close()
	r := response{Response: resp, t: t}
	if !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		r.body = string(body)
	}
	checkResponse(t, r)
	return r
}

func (r response) failf(format string, args ...any) {
	r.t.Helper()
	r.t.Fatalf("%s %.100s answered %d %.300q; "+format, append([]any{r.Request.Method, r.Request.URL, r.StatusCode, r.body}, args...)...)
}

func (r response) want(status int) response {
	r.t.Helper()
	if r.StatusCode != status {
		r.failf("want status %d", status)
	}
	return r
}

func (r response) wantBody(body string) response {
	r.t.Helper()
	if r.want(http.StatusOK).body != body {
		r.failf("want %.300q", body)
	}
	return r
}

type problem struct{ Code, Outcome, Detail string }

// wantProblem requires a refusal that was not applied.
func (r response) wantProblem(status int, code string) problem {
	r.t.Helper()
	p := decode[problem](r.t, r.want(status).body)
	if p.Code != code || p.Outcome != "not-applied" {
		r.failf("want code %s, not applied", code)
	}
	return p
}

func (r response) etag() string { return r.Header.Get("ETag") }

func (r response) version() uint64 {
	r.t.Helper()
	version, err := strconv.ParseUint(strings.Trim(r.etag(), `"`), 10, 64)
	if err != nil {
		r.failf("%v", err)
	}
	return version
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%.300q: %v", text, err)
	}
	return v
}

func (a *caller) put(key, value string) response {
	a.t.Helper()
	return a.do("PUT", "/v1/kv/"+key, value).want(http.StatusNoContent)
}

func (a *caller) get(key string, headers ...string) response {
	a.t.Helper()
	return a.do("GET", "/v1/kv/"+key, "", headers...)
}

// rawConn is a connection on which a test controls every byte.
type rawConn struct {
	net.Conn
	t       *testing.T
	in      *bufio.Reader
	request *http.Request
}

// raw sends the head of a request.
func (a *caller) raw(method, target string, headers ...string) *rawConn {
	a.t.Helper()
	c := a.dial()
	var err error
	if c.request, err = http.NewRequest(method, "http://"+a.address+target, nil); err != nil {
		a.t.Fatal(err)
	}
	c.send(strings.Join(append([]string{method + " " + target + " HTTP/1.1", "Host: " + a.address}, headers...), "\r\n") + "\r\n\r\n")
	return c
}

func (a *caller) dial() *rawConn {
	a.t.Helper()
	conn, err := a.cluster.Dial(a.t.Context(), a.address)
	if err != nil {
		a.t.Fatal(err)
	}
	a.t.Cleanup(func() { conn.Close() })
	return &rawConn{Conn: conn, t: a.t, in: bufio.NewReader(conn)}
}

// send ignores errors, because the node may refuse a request before it has all of it.
func (c *rawConn) send(text string) { _, _ = io.WriteString(c, text) }

func (c *rawConn) head() *http.Response {
	c.t.Helper()
	resp, err := http.ReadResponse(c.in, c.request)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp
}

func (c *rawConn) response() response {
	c.t.Helper()
	return readResponse(c.t, c.head())
}

// stream reads server-sent events.
type stream struct {
	t      *testing.T
	body   io.ReadCloser
	in     *bufio.Reader
	lastID string
}

type event struct{ name, data string }

type changeSet struct {
	Version uint64
	Changes []struct{ Type, Key, Value string }
}

// watch opens a stream and reads its first event.
func (a *caller) watch(query string, headers ...string) *stream {
	a.t.Helper()
	resp := a.open("GET", "/v1/watch?"+query, "", headers...)
	if resp.StatusCode != http.StatusOK {
		readResponse(a.t, resp).want(http.StatusOK)
	}
	checkResponse(a.t, response{Response: resp, t: a.t})
	a.t.Cleanup(func() { resp.Body.Close() })
	s := &stream{t: a.t, body: resp.Body, in: bufio.NewReader(resp.Body)}
	if e := s.next(); e.name != "progress" {
		a.t.Fatalf("the stream begins with %+v", e)
	}
	return s
}

// next returns the next event, or the zero event at the end of the stream.
func (s *stream) next() event {
	s.t.Helper()
	fields := make(map[string]string)
	for {
		line, err := s.in.ReadString('\n')
		if err != nil {
			return event{}
		}
		if line == "\n" {
			break
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		fields[name] = value
	}
	e := event{fields["event"], fields["data"]}
	if s.lastID = fields["id"]; s.lastID == "" {
		s.t.Fatalf("%+v has no id", e)
	}
	checkJSON(s.t, fmt.Sprintf(`{"event":%q,"data":%s,"id":%q}`, e.name, e.data, s.lastID), schemaNamed("Event"))
	return e
}

// await skips progress events for up to a minute, and returns the data of the event that must follow.
func (s *stream) await(name string) string {
	s.t.Helper()
	e := s.next()
	for start := time.Now(); e.name == "progress" && time.Since(start) < time.Minute; {
		e = s.next()
	}
	if e.name != name {
		s.t.Fatalf("got %+v, want the event %q", e, name)
	}
	return e.data
}

func (s *stream) change() changeSet {
	s.t.Helper()
	return decode[changeSet](s.t, s.await("change"))
}

// wantEnd requires a problem event and then the end of the stream.
func (s *stream) wantEnd(code string) {
	s.t.Helper()
	if p := decode[problem](s.t, s.await("problem")); p.Code != code {
		s.t.Fatalf("the watch ended with %+v, want %s", p, code)
	}
	s.await("")
}
