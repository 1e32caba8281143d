package redisports

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

func (c *cluster) dialAddress(address string) net.Conn {
	c.t.Helper()
	conn, err := c.Dial(c.t.Context(), address)
	c.must(err)
	return conn
}

// httpError returns the body of a failed request.
func (c *cluster) httpError(address, path string) string {
	c.t.Helper()
	conn := c.dialAddress(address)
	defer conn.Close()
	_, err := fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nContent-Length: 11\r\nHost: localhost\r\n\r\nSET web 1\r\n", path)
	c.must(err)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	c.must(err)
	body, err := io.ReadAll(response.Body)
	if c.must(err); response.StatusCode/100 != 4 {
		c.t.Errorf("the status on %s is %s", address, response.Status)
	}
	return strings.TrimSuffix(string(body), "\n")
}

// redisError returns the reply to a second command, since libraries ignore that to their first.
func (c *cluster) redisError(address string) string {
	c.t.Helper()
	conn := respclient.NewConn(c.dialAddress(address))
	defer conn.Close()
	_, _ = conn.Do(c.t.Context(), "HELLO", "3")
	reply, err := conn.Do(c.t.Context(), "GET", "k")
	c.must(err)
	return strings.TrimPrefix(reply.Text, "ERR ")
}

func (c *cluster) grpcError(address string) string {
	c.t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithContextDialer(c.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	c.must(err)
	defer conn.Close()
	_, err = healthv1.NewHealthClient(conn).Check(c.t.Context(), &healthv1.HealthCheckRequest{})
	if status.Code(err) != codes.Unavailable {
		c.t.Errorf("the call to %s returned %v", address, err)
	}
	return status.Convert(err).Message()
}

func (c *cluster) wantLine(got, want string) {
	c.t.Helper()
	if got != want {
		c.t.Errorf("the client is told %q, want %q", got, want)
	}
}

func withHTTP(i int, c *config.Config) { c.HTTPListen = httpPort.of(i) }

func TestTheWrongPortNamesTheRightOne(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Configure: withHTTP}, func(t *testing.T, c *cluster) {
		grpcAddress := c.Servers[0].Address()
		_, grpcPort, _ := net.SplitHostPort(grpcAddress)
		for address, name := range map[string]string{
			grpcAddress: "gRPC", httpPort.of(0): "HTTP", adminPort.of(0): "admin", plainPort.of(0): "Redis", clusterPort.of(0): "Redis",
		} {
			here := "this is the " + name + " port; "
			if name != "HTTP" {
				c.wantLine(c.httpError(address, "/v1/txn"), here+"for HTTP, use port 7601")
			}
			if name != "Redis" {
				c.wantLine(c.redisError(address), here+"for Redis, use port 6379")
			}
			if name != "gRPC" {
				c.wantLine(c.grpcError(address), here+"for gRPC, use port "+grpcPort)
			}
		}
		c.connect(plainPort, 0).want("EXISTS web", "0")
	})
}

func TestTheSentinelPortNamesItself(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Configure: withSentinelPort}, func(t *testing.T, c *cluster) {
		_, grpcPort, _ := net.SplitHostPort(c.Servers[0].Address())
		c.wantLine(c.grpcError(sentinelPort.of(0)), "this is the Sentinel port; for gRPC, use port "+grpcPort)
		c.wantLine(c.httpError(sentinelPort.of(0), "/"), "this is the Sentinel port; the HTTP port is off, so start the node with --http-listen")
	})
}

func TestTheWrongPortNamesTheSettingOrTheAdvertisedPort(t *testing.T) {
	mapped := func(_ int, c *config.Config) { c.AdvertiseRedis = "secret.test:16379" }
	withCluster(t, nodetest.Options{Nodes: 1, Configure: mapped}, func(t *testing.T, c *cluster) {
		c.wantLine(c.httpError(plainPort.of(0), "/"), "this is the Redis port; the HTTP port is off, so start the node with --http-listen")
		c.wantLine(c.redisError(adminPort.of(0)), "this is the admin port; for Redis, use port 16379")
	})
}

func TestTheGoClientSkipsAnEndpointWithTheWrongPort(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Configure: withHTTP}, func(t *testing.T, c *cluster) {
		put := func(endpoints ...string) error {
			kv, err := client.Open(t.Context(), "kv://"+strings.Join(endpoints, ","), client.WithDialer(c.Dial))
			c.must(err)
			defer kv.Close()
			_, err = kv.Put(t.Context(), "k", []byte("v"))
			return err
		}
		c.must(put(httpPort.of(0), plainPort.of(0), c.Servers[0].Address()))
		if err := put(httpPort.of(0)); err == nil || !strings.Contains(err.Error(), "for gRPC, use port") {
			t.Errorf("with only the wrong port: %v", err)
		}
	})
}
