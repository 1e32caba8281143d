package s3test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// DialOnly refuses to dial anything but the server, so that no test can reach a metadata service.
func DialOnly(t *testing.T, server *httptest.Server) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if own := server.Listener.Addr().String(); address != own {
			t.Errorf("%s was dialled, and only %s may be", address, own)
			return nil, fmt.Errorf("%s is out of bounds", address)
		}
		return (&net.Dialer{}).DialContext(ctx, network, address)
	}
}

// Listen starts a server on loopback, and returns it with a dialer that reaches nothing else.
func Listen(t *testing.T, handler http.HandlerFunc) (*httptest.Server, func(ctx context.Context, network, address string) (net.Conn, error)) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server, DialOnly(t, server)
}
