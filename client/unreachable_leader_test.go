package client

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"
)

// The endpoint resolves but the advertised names do not, as from another Kubernetes namespace.
func TestErrorSaysWhyTheLeaderIsUnreachable(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		for _, n := range w.nodes {
			n.script(leads(w.nodes[1], 1))
		}
		c := w.open("n1:7400", WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			if address == "n2:7400" {
				return nil, &net.DNSError{Err: "no such host", Name: "n2", IsNotFound: true}
			}
			return w.dial(ctx, address)
		}))
		_, err := c.Put(within(t, 5*time.Second), "a", nil)
		if !errors.Is(err, ErrTimeout) || !strings.Contains(err.Error(), "lookup n2: no such host") {
			t.Errorf("the error does not name the DNS failure: %v", err)
		}
	})
}
