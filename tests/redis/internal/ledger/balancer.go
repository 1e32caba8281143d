package ledger

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

// Balancer is a round-robin TCP load balancer that records pops. It neither changes nor retries
// anything: when one side of a connection closes, it closes the other.
type Balancer struct {
	Address string

	t      *testing.T
	ledger *Ledger
	route  atomic.Pointer[route]
}

type route struct {
	servers    []string
	ctx        context.Context
	disconnect context.CancelFunc
}

// StartBalancer starts a balancer that ends with the test. Call Route before connecting to it.
func StartBalancer(t *testing.T, l *Ledger) *Balancer {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	harness.Check(t, err)
	b := &Balancer{Address: listener.Addr().String(), t: t, ledger: l}
	b.Route()
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := 0; ; n++ {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { b.serve(client, n) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		wg.Wait()
	})
	return b
}

// Route closes all connections and sends new ones to the servers.
func (b *Balancer) Route(servers ...string) {
	ctx, disconnect := context.WithCancel(b.t.Context())
	if old := b.route.Swap(&route{servers, ctx, disconnect}); old != nil {
		old.disconnect()
	}
}

// serve connects the nth client to the next server that accepts it.
func (b *Balancer) serve(client net.Conn, n int) {
	defer client.Close()
	r := b.route.Load()
	for i := range r.servers {
		if server, err := net.Dial("tcp", r.servers[(n+i)%len(r.servers)]); err == nil {
			defer context.AfterFunc(r.ctx, func() { _ = server.Close() })()
			b.relay(client, server)
			return
		}
	}
}

func (b *Balancer) relay(client, server net.Conn) {
	r := recorder{ledger: b.ledger}
	var wg sync.WaitGroup
	wg.Go(func() { forward(server, client, func(request []byte) { r.request(time.Now(), request) }) })
	forward(client, server, func(reply []byte) { r.reply(time.Now(), reply) })
	wg.Wait()
	r.reply(time.Now(), nil)
}
