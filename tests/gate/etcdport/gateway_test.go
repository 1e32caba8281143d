package etcdport

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/net/websocket"

	"github.com/ringfort/ringfort/node/nodetest"
)

// web is an HTTP client of the etcd port of the first node.
type web struct {
	t      *testing.T
	client *http.Client
	url    string
}

func newWeb(t *testing.T, c *nodetest.Cluster) web {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return c.Dial(ctx, addressOf(c.Servers[0].Name))
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return web{t, &http.Client{Transport: transport}, "http://" + addressOf(c.Servers[0].Name)}
}

// open sends a request such as "GET /health". Headers are names and values in turn.
func (w web) open(request string, body io.Reader, headers ...string) *http.Response {
	method, path, _ := strings.Cut(request, " ")
	req := must(http.NewRequestWithContext(w.t.Context(), method, w.url+path, body))
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host")
	res := must(w.client.Do(req))
	w.t.Cleanup(func() { _ = res.Body.Close() })
	return res
}

var webIDs = regexp.MustCompile(`"cluster_id":"\d+","member_id":"\d+",|,"raft_term":"\d+"`)

// expect checks the status and the beginning of the body, which is compared without IDs and the term.
func (w web) expect(code int, want, request, body string, headers ...string) {
	w.t.Helper()
	res := w.open(request, strings.NewReader(body), headers...)
	got := webIDs.ReplaceAllString(string(must(io.ReadAll(res.Body))), "")
	if res.StatusCode != code || !strings.HasPrefix(got, want) {
		w.t.Errorf("%s %.80s: got %d %s, want %d %s", request, body, res.StatusCode, got, code, want)
	}
}

func withWeb(t *testing.T, test func(*testing.T, web)) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) { test(t, newWeb(t, c)) })
}

func TestTheGatewayAndTheProbesHaveTheFormsOfEtcd(t *testing.T) {
	withWeb(t, func(t *testing.T, w web) {
		const header = `{"header":{"revision":"2"}`
		w.expect(200, `{"health":"true","reason":""}`, "GET /health", "")
		w.expect(200, `{"etcdserver":"3.7.5","etcdcluster":"3.7.0","storage":"3.7.0"}`, "GET /version", "")
		w.expect(200, "ok\n", "GET /livez", "")
		w.expect(200, "[+]serializable_read ok\n[+]linearizable_read ok\n", "GET /readyz?verbose&exclude=data_corruption", "")
		w.expect(200, header+"}", "POST /v3/kv/put", `{"key":"aw==","value":"dg==","unknown":1}`)
		w.expect(200, header+`,"kvs":[{"key":"aw==","create_revision":"2","mod_revision":"2","version":"1","value":"dg=="}],"count":"1"}`,
			"POST /v3beta/kv/range", `{"key":"aw=="}`)
		w.expect(200, header+`,"version":"3.7.5"`, "POST /v3/maintenance/status", "")
		w.expect(400, `{"code":3,"message":"etcdserver: key is not provided"}`, "POST /v3/kv/put", `{}`)
		w.expect(400, `{"code":3,`, "POST /v3/kv/put", `{"key":`)
		w.expect(400, `{"code":9,"message":"etcdserver: authentication is not enabled"}`, "POST /v3/auth/authenticate", `{"name":"a","password":"b"}`)
		w.expect(404, `{"code":5,"message":"Not Found"}`, "POST /v3/kv/other", `{}`)
		w.expect(501, `{"code":12,"message":"Method Not Allowed"}`, "GET /v3/kv/range", "")
		w.expect(501, `{"code":12,"message":"ringfort: Auth/UserAdd is not served; manage users with kvctl user"}`, "POST /v3/auth/user/add", `{}`)
		w.expect(501, `{"error":{"code":12,"message":"ringfort: Maintenance/Snapshot is not served`, "POST /v3/maintenance/snapshot", `{}`)
		w.expect(429, `{"code":8,"message":"grpc: received message larger than max`, "POST /v3/kv/put", `{"key":"`+strings.Repeat("a", 3<<20)+`"}`)
	})
}

func TestAWatchOfTheGatewayTakesRequestsWhileItStreams(t *testing.T) {
	withWeb(t, func(t *testing.T, w web) {
		more, requests := io.Pipe()
		defer requests.Close()
		body := io.MultiReader(strings.NewReader(`{"create_request":{"key":"aw=="}}`), more)
		lines := bufio.NewReader(w.open("POST /v3/watch", body).Body)
		expect := func(part string) {
			if line := must(lines.ReadString('\n')); !strings.HasPrefix(line, `{"result":{"header":`) || !strings.Contains(line, part) {
				t.Fatalf("the line %s lacks %s", line, part)
			}
		}
		expect(`"created":true`)
		must(io.WriteString(requests, `{"create_request":{"key":"bA=="}}`))
		expect(`"watch_id":"1","created":true`)
		_ = requests.Close() // the watches go on
		w.expect(200, "", "POST /v3/kv/put", `{"key":"bA=="}`)
		expect(`"watch_id":"1","events":[{"kv":{"key":"bA=="`)
	})
}

func TestTheGatewayServesWebSockets(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		address := addressOf(c.Servers[0].Name)
		open := func(path, request string) *websocket.Conn {
			socket := must(websocket.NewClient(must(websocket.NewConfig("ws://"+address+path, "http://"+address)), must(c.Dial(t.Context(), address))))
			t.Cleanup(func() { _ = socket.Close() })
			must(io.WriteString(socket, request))
			return socket
		}
		expect := func(socket *websocket.Conn, end string) {
			var message string
			if err := websocket.Message.Receive(socket, &message); err != nil || !strings.HasSuffix(webIDs.ReplaceAllString(message, ""), end) {
				t.Fatalf("got %s, %v; want the end %s", message, err, end)
			}
		}
		watch := open("/v3/watch", `{"create_request":{"key":"aw=="}}`)
		expect(watch, `"created":true}}`)
		expect(open("/v3/kv/put", `{"key":"aw=="}`), `"revision":"2"}}`)
		expect(watch, `"version":"1"}}]}}`)
	})
}

func TestH1_WebPagesCannotUseTheGateway(t *testing.T) {
	withWeb(t, func(t *testing.T, w web) {
		w.expect(421, "this node does not accept the host name", "POST /v3/kv/put", `{"key":"aw=="}`, "Host", "page.test")
		w.expect(403, "requests from pages of other origins", "POST /v3/kv/put", `{"key":"aw=="}`, "Origin", "http://page.test")
	})
}

// newSecureWeb connects with a user's certificate, or with none. Like curl, it offers HTTP/2 too.
func newSecureWeb(t *testing.T, c secured, user string) web {
	w := newWeb(t, c.Cluster)
	transport := w.client.Transport.(*http.Transport)
	transport.TLSClientConfig = c.TLS(user, 0)
	transport.TLSClientConfig.NextProtos = nil
	transport.ForceAttemptHTTP2 = true
	w.url = strings.Replace(w.url, "http:", "https:", 1)
	return w
}
