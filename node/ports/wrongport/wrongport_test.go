package wrongport

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/test/bufconn"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

var signpost = Signpost{Ports: map[Protocol]Port{GRPC: {Number: "1"}, HTTP: {Number: "2"}, Redis: {Number: "3"}}}

// connect returns both ends of a connection to a port that serves a protocol.
func connect(t *testing.T, serves Protocol) (client, server net.Conn) {
	raw := bufconn.Listen(1 << 20)
	defer raw.Close()
	dialed := make(chan net.Conn)
	go func() {
		conn, _ := raw.Dial() // Accept reports a failure too
		dialed <- conn
	}()
	server, err := signpost.Listen(raw, "test", serves).Accept()
	if err != nil {
		t.Fatal(err)
	}
	client = <-dialed
	t.Cleanup(func() { client.Close() })
	return client, server
}

func send(t *testing.T, conn net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(conn, text); err != nil {
		t.Fatal(err)
	}
}

func TestValidClientsPassUnchangedAndAtOnce(t *testing.T) {
	for serves, beginnings := range map[Protocol][]string{
		Redis: {"*1\r\n$4\r\nPING\r\n", "PING\r\n", "G", "GET /k\r\n", "SET /k HTTP/1.1\r\n", "GET /k\r\nGET / HTTP/1.1\r\n", "\x16\x03\x01"},
		HTTP:  {"GET / HTTP/1.1\r\n", "P", "PUT /" + strings.Repeat("k", 3*window)},
		GRPC:  {http2.ClientPreface, "P", "RFN1" + http2.ClientPreface},
	} {
		for _, text := range beginnings {
			synctest.Test(t, func(t *testing.T) {
				client, server := connect(t, serves)
				const later = "*1\r\nGET / HTTP/1.1\r\n"
				for _, want := range []string{text, later} {
					send(t, client, want)
					got := make([]byte, len(want))
					if _, err := io.ReadFull(iotest.OneByteReader(server), got); err != nil || string(got) != want {
						t.Errorf("the %s server read %q, %v; want %q", serves, got, err, want)
					}
				}
			})
		}
	}
}

func TestTheServerNeverSeesARefusedRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, Redis)
		_ = server.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := server.Read(make([]byte, 1)); !os.IsTimeout(err) {
			t.Fatalf("an idle read returned %v", err)
		}
		_ = server.SetReadDeadline(time.Now().Add(time.Second)) // it ends the answer, but leaves the connection open
		send(t, client, "POST / HTTP/1.1\r\n\r\nFLUSHALL\r\n")
		for range 2 {
			if n, err := server.Read(make([]byte, 64)); n != 0 || err != io.EOF {
				t.Errorf("the server read %d bytes, %v", n, err)
			}
			_ = server.SetReadDeadline(time.Time{})
			send(t, client, "FLUSHALL\r\n")
		}
	})
}

func TestAnswersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, HTTP)
		send(t, client, strings.Repeat("*1\r\n", 2*maxPieces))
		began := time.Now()
		if _, err := server.Read(make([]byte, 1)); err != io.EOF || time.Since(began) != answerTimeout {
			t.Errorf("the read ended after %v with %v", time.Since(began), err)
		}
		if replies, _ := io.ReadAll(client); string(replies) != strings.Repeat("-ERR this is the test port; for Redis, use port 3\r\n", maxPieces) {
			t.Errorf("the client received %d bytes: %.100q", len(replies), replies)
		}
	})
}

func TestAnHTTP2RequestDoesNotSeemToSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t, HTTP)
		go server.Read(make([]byte, 1))
		var protocols http.Protocols
		protocols.SetUnencryptedHTTP2(true)
		web := http.Client{Transport: &http.Transport{
			Protocols: &protocols, DialContext: func(context.Context, string, string) (net.Conn, error) { return client, nil },
		}}
		response, err := web.Post("http://node.test/v1/txn", "application/json", strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); response.StatusCode != 505 || !strings.Contains(string(body), "use HTTP/1.1") {
			t.Errorf("got %s: %q", response.Status, body)
		}
	})
}

func TestAGeneratedClientPrefersALaterAddressToWrongPorts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		right, wrong := bufconn.Listen(1<<20), bufconn.Listen(1<<20)
		server, web := grpc.NewServer(), &http.Server{}
		healthv1.RegisterHealthServer(server, health.NewServer())
		go server.Serve(right)
		defer server.Stop()
		go web.Serve(signpost.Listen(wrong, "test", HTTP))
		defer web.Shutdown(t.Context())

		addresses := manual.NewBuilderWithScheme("list")
		addresses.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: "wrong"}, {Addr: "also wrong"}, {Addr: "right"}}})
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			if address == "right" {
				return right.DialContext(ctx)
			}
			return wrong.DialContext(ctx)
		}
		conn, err := grpc.NewClient("list:///", grpc.WithResolvers(addresses), grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{}); err != nil {
			t.Error(err)
		}
	})
}
