package backup

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// dialOnly refuses to dial anything but the server, so that no test can reach a metadata service.
func dialOnly(t *testing.T, server *httptest.Server) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if own := server.Listener.Addr().String(); address != own {
			t.Errorf("%s was dialled, and only %s may be", address, own)
			return nil, fmt.Errorf("%s is out of bounds", address)
		}
		return (&net.Dialer{}).DialContext(ctx, network, address)
	}
}

// serve starts a server on loopback, and returns it with a dialer that reaches nothing else.
func serve(t *testing.T, handler http.HandlerFunc) (*httptest.Server, DialFunc) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server, dialOnly(t, server)
}
