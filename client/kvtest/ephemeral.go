package kvtest

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/data/keepalive"
	"github.com/ringfort/ringfort/raftstore/lease/ephemeral"
)

// serveEphemeral starts the timers of ephemeral keys. They follow package time even with virtual time,
// as the clients' keep-alives do.
func (s *Server) serveEphemeral() {
	registry := ephemeral.NewRegistry(realClock{time.Now()}.Boot)
	for _, sh := range s.shards {
		sh.ephemeral = registry.NewTable(sh)
		sh.ephemeral.Replace(sh.record.Arc, sh.machine.Registrations())
		sh.ephemeral.LeadershipChanged()
	}
	kvv1.RegisterEphemeralServer(s.grpc, &keepalive.Service{Registry: registry})
	s.running.Go(func() { registry.Run(s.closing) })
}

// ServingTerm implements ephemeral.Shard.
func (sh *shard) ServingTerm() uint64 { return term }

// Disconnect cuts off a client that [Server.Client] has opened, until reconnect is called. To the
// server this looks as if the client's process had been killed, so its ephemeral keys expire after
// their TTL. That TTL follows package time, which is fake inside a [testing/synctest] bubble.
// [Server.Advance] does not affect ephemeral keys.
func (s *Server) Disconnect(c *client.Client) (reconnect func()) {
	s.t.Helper()
	found, ok := s.links.Load(c)
	if !ok {
		s.t.Fatalf("kvtest: Disconnect: the client was not opened by this server's Client method")
	}
	l := found.(*link)
	l.cut()
	return l.restore
}

// link is one client's way to the server.
type link struct {
	server *Server

	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

func (l *link) dial(ctx context.Context, address string) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down {
		return nil, errors.New("the test has disconnected this client")
	}
	conn, err := l.server.Dial(ctx, address)
	if err == nil {
		l.conns = append(l.conns, conn)
	}
	return conn, err
}

func (l *link) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.conns {
		_ = conn.Close() // in memory, so it cannot fail
	}
	l.down, l.conns = true, nil
}

func (l *link) restore() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = false
}
