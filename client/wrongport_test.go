package client

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
)

func TestTheErrorOfAnotherProtocolSuggestsTheGRPCPort(t *testing.T) {
	for _, reply := range []string{"HTTP/1.1 400 Bad Request\r\n\r\n", "-ERR unknown command 'PRI'\r\n"} {
		synctest.Test(t, func(t *testing.T) {
			c, err := Open(t.Context(), "kv://127.0.0.1:7601", WithDialer(func(context.Context, string) (net.Conn, error) {
				near, far := net.Pipe() // both goroutines end when the client closes it
				go func() { _, _ = io.Copy(io.Discard, far) }()
				go func() { _, _ = io.WriteString(far, reply) }()
				return near, nil
			}))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			_, err = c.Get(t.Context(), "k")
			if err == nil || !strings.Contains(err.Error(), "HTTP or Redis port") {
				t.Errorf("after %q: %v", reply, err)
			}
		})
	}
}
