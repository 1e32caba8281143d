package userlimits

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

const (
	httpAddress    = "n1.test:7601"
	redisAddress   = "n1.test:7701"
	clusterAddress = "n1.test:7801"
)

// cluster has the users app and ops. Unless a test says otherwise, it connects to n1 as app.
type cluster struct {
	*nodetest.Cluster
	t       *testing.T
	byToken bool
}

func withCluster(t *testing.T, o nodetest.Options, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, startCluster(t, o)) })
}

func startCluster(t *testing.T, o nodetest.Options) *cluster {
	o.Configure = func(i int, c *config.Config) {
		if i == 0 {
			c.HTTPListen, c.RedisListen, c.RedisClusterListen = httpAddress, redisAddress, clusterAddress
		}
	}
	return &cluster{t: t, Cluster: nodetest.StartSecure(t, o,
		&adminv1.AccessRole{Name: "app", Rules: []*adminv1.AccessRule{{Read: true, Write: true}}, Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_LEASE}},
		&adminv1.AccessRole{Name: "ops", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_OPERATE}})}
}

func withNode(t *testing.T, test func(*testing.T, *cluster)) {
	withCluster(t, nodetest.Options{Nodes: 1}, test)
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) wantRefusal(err error, limit string) {
	c.t.Helper()
	if !errors.Is(err, kverr.Overloaded) || !strings.Contains(err.Error(), limit) || !strings.Contains(err.Error(), "retry in") {
		c.t.Fatalf("got %v, want a refusal that names %s", err, limit)
	}
}

func (c *cluster) limit(limits *adminv1.UserLimits) {
	c.Access.Users[0].Limits = limits
	c.StoreAccess()
	synctest.Wait()
}

// usage returns what app uses of the nodes that know it.
func (c *cluster) usage() (all []*adminv1.ClientUsage) {
	synctest.Wait()
	report, err := adminv1.NewClientsClient(c.ConnAs(nodetest.Root, len(c.Servers)-1)).ListClients(c.t.Context(), &adminv1.ListClientsRequest{})
	c.must(err)
	for _, u := range report.Clients {
		if u.User == "app" {
			all = append(all, u)
		}
	}
	return all
}

func (c *cluster) client(user string, options ...client.Option) *client.Client {
	settings := c.TLS(user, 0)
	settings.ServerName = ""
	cl, err := client.Open(c.t.Context(), c.Servers[0].Address(), append(options,
		client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()), client.WithTransportCredentials(credentials.NewTLS(settings)))...)
	c.must(err)
	c.t.Cleanup(func() { _ = cl.Close() })
	return cl
}

func (c *cluster) grpc(user string) (context.Context, *grpc.ClientConn) {
	if c.byToken {
		return metadata.AppendToOutgoingContext(c.t.Context(), "authorization", "Bearer "+c.Tokens[user]), c.ConnAs("", 0)
	}
	return c.t.Context(), c.ConnAs(user, 0)
}

func (c *cluster) dial(address string) net.Conn {
	raw, err := c.Dial(c.t.Context(), address)
	c.must(err)
	c.t.Cleanup(func() { _ = raw.Close() })
	if c.byToken {
		return tls.Client(raw, c.TLS("", 0))
	}
	return tls.Client(raw, c.TLS("app", 0))
}

// http returns a function that sends requests over one connection. It reads every body but that of a watch.
func (c *cluster) http() func(method, path, body string) error {
	conn := c.dial(httpAddress)
	transport := &http.Transport{DialTLSContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	return func(method, path, body string) error {
		req, err := http.NewRequestWithContext(c.t.Context(), method, "https://"+httpAddress+path, strings.NewReader(body))
		c.must(err)
		req.Header.Set("Authorization", "Bearer "+c.Tokens["app"])
		synctest.Wait() // an in-memory connection would apply the last deadline of the previous request to this one
		resp, err := transport.RoundTrip(req)
		if err != nil || strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
			return err
		}
		defer resp.Body.Close()
		switch text, err := io.ReadAll(resp.Body); {
		case resp.StatusCode == http.StatusTooManyRequests && resp.Header.Get("Retry-After") != "":
			return kverr.New(kverr.Overloaded, "%s", text)
		case resp.StatusCode >= http.StatusBadRequest:
			return fmt.Errorf("%s", text)
		default:
			return err
		}
	}
}

// session puts a value over one connection without retrying, or gets the key if the value is empty.
type session func(key, value string) error

var ports = map[string]func(*cluster) session{
	"unary": (*cluster).unarySession, "stream": (*cluster).streamSession, "http": (*cluster).httpSession,
	"redis":         func(c *cluster) session { return c.redisSession(redisAddress) },
	"redis-cluster": func(c *cluster) session { return c.redisSession(clusterAddress) },
}

func onEveryPort(t *testing.T, test func(t *testing.T, c *cluster, connect func(*cluster) session)) {
	for name, connect := range ports {
		for _, byToken := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,token=%v", name, byToken), func(t *testing.T) {
				withNode(t, func(t *testing.T, c *cluster) { c.byToken = byToken; test(t, c, connect) })
			})
		}
	}
}

func (c *cluster) unarySession() session {
	ctx, conn := c.grpc("app")
	return func(key, value string) (err error) {
		if kv := kvv1.NewKVClient(conn); value == "" {
			_, err = kv.Get(ctx, &kvv1.GetRequest{Key: []byte(key)})
		} else {
			_, err = kv.Put(ctx, &kvv1.PutRequest{Key: []byte(key), Value: []byte(value)})
		}
		return wire.ErrorFromStatus(err, wire.MaybeSent)
	}
}

func (c *cluster) streamSession() session {
	ctx, conn := c.grpc("app")
	stream, err := kvv1.NewKVClient(conn).Stream(ctx)
	c.must(err)
	_ = stream.Send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: 1}}) // Recv has the reason of a failure
	return func(key, value string) error {
		op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: []byte(key), Value: []byte(value)}
		if value == "" {
			op.Kind = kvv1.OperationKind_OPERATION_KIND_GET
		}
		_ = stream.Send(&kvv1.ClientFrame{Operations: []*kvv1.Operation{op}})
		for {
			if frame, err := stream.Recv(); err != nil {
				return wire.ErrorFromStatus(err, wire.MaybeSent)
			} else if len(frame.Answers) > 0 {
				return wire.ErrorFromProto(frame.Answers[0].Error)
			}
		}
	}
}

func (c *cluster) httpSession() session {
	do := c.http()
	return func(key, value string) error {
		if value == "" {
			return do(http.MethodGet, "/v1/kv/"+key, "")
		}
		return do(http.MethodPut, "/v1/kv/"+key, value)
	}
}

func (c *cluster) redisSession(address string) session {
	conn := respclient.NewConn(c.dial(address))
	do := func(args ...string) error {
		switch reply, err := conn.Do(c.t.Context(), args...); reply.Code() {
		case "":
			return err
		case "TRYAGAIN":
			return kverr.New(kverr.Overloaded, "%s", reply.Text)
		default:
			return errors.New(reply.Text)
		}
	}
	login := do("AUTH", c.Tokens["app"])
	return func(key, value string) error {
		switch {
		case login != nil:
			return login
		case value == "":
			return do("GET", key)
		}
		return do("SET", key, value)
	}
}
