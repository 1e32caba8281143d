package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// Dialer opens a connection to host:port.
type Dialer func(ctx context.Context, address string) (net.Conn, error)

// Options configure a Pool.
type Options struct {
	Addresses *AddressTable
	// Dial opens connections on which the other node expects gRPC: package security has
	// told it who this is.
	Dial Dialer
	// Refused, unless nil, is told when a node's machine refuses a connection: nobody listens
	// there. It must not wait.
	Refused func(id shardmap.NodeID)
	// Verify makes the pool replace a connection that has reached anybody but its node.
	Verify bool
	// Extra are further options of every connection.
	Extra []grpc.DialOption
}

// Pool keeps one connection per node. Safe for concurrent use.
type Pool struct {
	options Options

	life      context.Context
	stop      context.CancelFunc
	verifiers sync.WaitGroup

	mu     sync.Mutex
	closed bool
	conns  map[shardmap.NodeID]entry
}

type entry struct {
	address string
	conn    *grpc.ClientConn
	latest  *attempt
	stop    context.CancelFunc // ends its verifier
}

// NewPool returns an empty pool. Connections are made when they are used.
func NewPool(o Options) *Pool {
	life, stop := context.WithCancel(context.Background())
	return &Pool{options: o, life: life, stop: stop, conns: make(map[shardmap.NodeID]entry)}
}

// Conn returns the connection to a node at its current address. It is shared and
// may not be connected yet. An unknown address is of kind Unavailable.
func (p *Pool) Conn(_ context.Context, id shardmap.NodeID) (*grpc.ClientConn, error) {
	node, ok := p.options.Addresses.Find(id)
	if !ok {
		return nil, &kverr.Error{Kind: kverr.Unavailable, Node: string(id),
			Message: fmt.Sprintf("the address of node %s is unknown", id.Short())}
	}
	conn, stale, err := p.swap(id, node.Address)
	if stale != nil {
		_ = stale.Close() // it fails only when closed already
	}
	return conn, err
}

// swap returns the connection to address, and the one it replaces.
func (p *Pool) swap(id shardmap.NodeID, address string) (conn, stale *grpc.ClientConn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, nil, errClosed()
	}
	held := p.conns[id]
	if held.conn != nil && held.address == address {
		return held.conn, nil, nil
	}
	latest, dialed := new(attempt), make(chan struct{}, 1)
	if conn, err = p.open(address, func(err error) {
		latest.note(err)
		if err == nil {
			wake.Up(dialed)
		}
		if p.options.Refused != nil && errors.Is(err, syscall.ECONNREFUSED) {
			p.options.Refused(id)
		}
	}); err != nil {
		return nil, nil, err
	}
	if held.conn != nil {
		held.stop()
	}
	ctx, stop := context.WithCancel(p.life)
	opened := entry{address, conn, latest, stop}
	p.conns[id] = opened
	if p.options.Verify {
		p.verifiers.Go(func() {
			defer stop()
			p.verify(ctx, id, opened.conn, dialed)
		})
	}
	return conn, held.conn, nil
}

// Ready returns the node's connection once it is connected, or an error of kind
// Unavailable as soon as it cannot be. Whatever is sent on it afterwards may
// have reached the node; nothing has before.
func (p *Pool) Ready(ctx context.Context, id shardmap.NodeID) (*grpc.ClientConn, error) {
	conn, err := p.Conn(ctx, id)
	if err != nil {
		return nil, err
	}
	if ready(ctx, conn) {
		return conn, nil
	}
	return nil, notConnected(id, cmp.Or(p.Failure(id), ctx.Err()))
}

// ready waits until conn is connected; false if its attempt failed or ctx ended.
func ready(ctx context.Context, conn *grpc.ClientConn) bool {
	for {
		state := conn.GetState()
		switch state {
		case connectivity.Ready:
			return true
		case connectivity.Idle:
			conn.Connect()
		case connectivity.TransientFailure, connectivity.Shutdown:
			return false
		}
		if !conn.WaitForStateChange(ctx, state) {
			return false
		}
	}
}

// Fresh is Ready for callers that need to know whether the node is there now. After a
// failed attempt gRPC waits before the next one, and Ready fails although the node may be
// back; Fresh then dials a connection of its own. The caller calls release when done.
func (p *Pool) Fresh(ctx context.Context, id shardmap.NodeID) (conn *grpc.ClientConn, release func(), err error) {
	conn, err = p.Ready(ctx, id)
	if err == nil {
		return conn, func() {}, nil
	}
	node, ok := p.options.Addresses.Find(id)
	if !ok || ctx.Err() != nil {
		return nil, nil, err
	}
	var latest attempt
	conn, release, err = p.once(node.Address, &latest)
	if err != nil {
		return nil, nil, err
	}
	if !ready(ctx, conn) {
		release()
		return nil, nil, notConnected(id, cmp.Or(latest.err(), ctx.Err()))
	}
	p.wake(id)
	return conn, release, nil
}

// wake makes a node's connection dial again at once: the node is back.
func (p *Pool) wake(id shardmap.NodeID) {
	p.mu.Lock()
	held := p.conns[id]
	p.mu.Unlock()
	// In other states there is no backoff, and grpc 1.85 may crash: it goes through the map of
	// its connections while a first one is being added.
	if held.conn != nil && held.conn.GetState() == connectivity.TransientFailure {
		held.conn.ResetConnectBackoff()
	}
}

func notConnected(id shardmap.NodeID, cause error) error {
	e := &kverr.Error{Kind: kverr.Unavailable, Node: string(id), Err: cause,
		Message: fmt.Sprintf("cannot connect to node %s", id.Short())}
	if cause != nil {
		e.Message += ": " + cause.Error()
	}
	return e
}

// once opens a connection that is not shared. release closes it.
func (p *Pool) once(address string, latest *attempt) (conn *grpc.ClientConn, release func(), err error) {
	p.mu.Lock()
	closed := p.closed
	p.mu.Unlock()
	if closed {
		return nil, nil, errClosed()
	}
	conn, err = p.open(address, latest.note)
	return conn, func() { _ = conn.Close() }, err // it fails only when closed already
}

// open makes a connection that dials when it is first used; tried is told how each
// attempt has ended.
func (p *Pool) open(address string, tried func(error)) (*grpc.ClientConn, error) {
	options := append([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()), // Dial has made it secure
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := p.options.Dial(ctx, address)
			tried(err)
			return conn, err
		}),
		// Idleness would close connections that streams need at once when a
		// quiet shard wakes up.
		grpc.WithIdleTimeout(0),
		grpc.WithDisableServiceConfig(),
	}, p.options.Extra...)
	conn, err := grpc.NewClient("passthrough:///"+address, options...)
	if err != nil {
		return nil, kverr.New(kverr.Internal, "connect to %s: %w", address, err)
	}
	return conn, nil
}

// ForgetNodes closes the connections to the nodes that are gone, which gRPC would redial forever.
func (p *Pool) ForgetNodes(gone func(shardmap.NodeID) bool) {
	var forgotten []entry
	p.mu.Lock()
	for id, e := range p.conns {
		if gone(id) {
			forgotten = append(forgotten, e)
			delete(p.conns, id)
		}
	}
	p.mu.Unlock()
	for _, e := range forgotten {
		e.stop()
		_ = e.conn.Close() // It fails only if it is closed already.
	}
}

// Close closes all connections. What is under way on them fails.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	conns := p.conns
	p.conns = nil
	p.mu.Unlock()
	for _, e := range conns {
		_ = e.conn.Close() // it fails only when closed already
	}
	p.stop()
	p.verifiers.Wait()
}

func errClosed() error { return kverr.New(kverr.Closed, "the node's connections are closed") }

// attempt is how the latest attempt to connect to an address ended. gRPC keeps of
// such an error only the text, and whether a certificate was refused, or nobody
// listens, decides what a person should do.
type attempt struct{ failed atomic.Pointer[error] }

func (a *attempt) note(err error) {
	if err == nil {
		a.failed.Store(nil)
		return
	}
	a.failed.Store(&err)
}

func (a *attempt) err() error {
	if failed := a.failed.Load(); failed != nil {
		return *failed
	}
	return nil
}

// Failure is why the latest attempt to connect to a node failed: an error of the
// dialer or of the handshake. Nil if it did not, or there was none.
func (p *Pool) Failure(id shardmap.NodeID) error {
	p.mu.Lock()
	held := p.conns[id]
	p.mu.Unlock()
	if held.latest == nil {
		return nil
	}
	return held.latest.err()
}
