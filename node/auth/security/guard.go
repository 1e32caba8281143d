package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/node/peers/portmux"
)

// Protocols of ALPN: of nodes among each other, and of clients.
const (
	peerProtocol   = "ringfort-peer/1"
	clientProtocol = "h2"
)

// Options configure a Guard.
type Options struct {
	// Load reads the certificates from their files.
	Load func() (*certs.Set, error)
	// Refused says why others would refuse the own certificate; nil: they would not.
	Refused func(*certs.Set) error
	// Identities: certificates say who somebody is, and everybody needs one.
	Identities bool
	// Optional: with Identities, those are served and dialled too that have no certificate
	// or speak no TLS.
	Optional bool
	// Tokens reports whether users may have tokens. Then those without a certificate are let in, and
	// have to show one with each call.
	Tokens func() bool
	// Logger gets what is wrong with files.
	Logger *slog.Logger
}

// Guard has a node's certificates and its open connections over TLS. A nil one is that of a
// node without TLS. Safe for concurrent use.
type Guard struct {
	options  Options
	set      atomic.Pointer[certs.Set]
	failures atomic.Uint64         // of reloads
	requests chan struct{}         // for a reload; one that is pending covers later ones
	rejected atomic.Pointer[error] // why the latest reload failed; nil if it did not

	mu   sync.Mutex
	open map[*secured]struct{}
}

// New reads the certificates. An error says which file cannot be used.
func New(o Options) (*Guard, error) {
	set, err := o.Load()
	if err != nil {
		return nil, err
	}
	g := &Guard{options: o, requests: make(chan struct{}, 1), open: make(map[*secured]struct{})}
	g.set.Store(set)
	return g, nil
}

// Set is what counts now.
func (g *Guard) Set() *certs.Set { return g.set.Load() }

// Holder is whom the certificate of the other side of a connection names, and when it was issued.
type Holder struct {
	certs.Identity
	Issued time.Time
}

// secured is an open connection over TLS.
type secured struct {
	*tls.Conn
	guard  *Guard
	holder Holder
	// check says whether its other side would be accepted with these certificates.
	check func(*certs.Set) error
}

func (g *Guard) track(conn *tls.Conn, holder Holder, check func(*certs.Set) error) net.Conn {
	c := &secured{conn, g, holder, check}
	g.mu.Lock()
	g.open[c] = struct{}{}
	g.mu.Unlock()
	return c
}

// Close implements net.Conn.
func (c *secured) Close() error {
	c.guard.mu.Lock()
	delete(c.guard.open, c)
	c.guard.mu.Unlock()
	_ = c.Conn.Close() // it fails if the other side has gone before
	return nil
}

var errPlain = errors.New("the connection does not use TLS")

// accept implements portmux.Secure.
func (g *Guard) accept(ctx context.Context, conn net.Conn, o portmux.Opening) (net.Conn, bool, error) {
	if !o.TLS {
		if g.options.Optional {
			return conn, o.Node, nil
		}
		return nil, false, errPlain
	}
	settings := g.set.Load().Server(peerProtocol, clientProtocol)
	if !g.options.Identities {
		settings.ClientAuth = tls.NoClientCert
	}
	t := tls.Server(conn, settings)
	if err := t.HandshakeContext(ctx); err != nil {
		return nil, false, err
	}
	state := t.ConnectionState()
	node := o.Node || state.NegotiatedProtocol == peerProtocol
	who, err := g.admit(g.set.Load(), state.PeerCertificates, node)
	holder := Holder{Identity: who}
	if who.Kind == certs.User {
		holder.Issued = certs.IssuedAt(state.PeerCertificates[0])
	}
	check := func(set *certs.Set) error { _, err := g.admit(set, state.PeerCertificates, node); return err }
	if err != nil { // nothing is ever served on this one, though its certificate may be good later
		check = func(*certs.Set) error { return err }
	}
	return g.track(t, holder, check), node, err
}

// HolderOf is whom the certificate names that was shown on a connection; nobody in particular
// without one.
func HolderOf(conn net.Conn) Holder {
	if c, ok := portmux.Secured(conn).(*secured); ok {
		return c.holder
	}
	return Holder{}
}

// admit says whether the holder of a certificate is served as a node, or as a client, and who it is.
func (g *Guard) admit(set *certs.Set, shown []*x509.Certificate, node bool) (certs.Identity, error) {
	wanted, remedy := certs.User, "pass one with kvctl --certs DIR, or create one with kvctl cert user NAME"
	if node {
		wanted, remedy = certs.Node, "create one with kvctl cert node NAME and start the node with kvnode --certs DIR"
	}
	nobody := certs.Identity{}
	if !g.options.Identities || len(shown) == 0 && (g.options.Optional || !node && g.options.Tokens()) {
		return nobody, nil
	}
	if len(shown) == 0 {
		return nobody, refuse("a %s certificate is required, but none was presented: %s", wanted, remedy)
	}
	who, err := set.Verify(shown, x509.ExtKeyUsageClientAuth, time.Now())
	switch {
	case err != nil:
		return nobody, refuse("the presented certificate was rejected: %v", explain(err))
	case who.Kind != wanted:
		return nobody, refuse("the presented certificate belongs to %s, but a %s certificate is required: %s", who, wanted, remedy)
	}
	return who, nil
}

func refuse(format string, args ...any) error {
	return &portmux.Refusal{Reason: fmt.Sprintf(format, args...)}
}

// explain adds to an error of a certificate what to do about it.
func explain(err error) error {
	var invalid x509.CertificateInvalidError
	var authority x509.UnknownAuthorityError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Errorf("%w: renew it with kvctl cert renew", err)
	case errors.As(err, &authority):
		return fmt.Errorf("%w: the node's ca.crt does not contain the CA that signed it", err)
	}
	return err
}

// Dialer opens a connection to host:port.
type Dialer = func(ctx context.Context, address string) (net.Conn, error)

// Dialer makes connections to other nodes out of raw ones.
func (g *Guard) Dialer(raw Dialer) Dialer {
	if g == nil {
		return withPreface(raw)
	}
	return func(ctx context.Context, address string) (net.Conn, error) { return g.connect(ctx, address, raw) }
}

func (g *Guard) connect(ctx context.Context, address string, raw Dialer) (net.Conn, error) {
	conn, err := g.dial(ctx, address, raw)
	if plain := (tls.RecordHeaderError{}); g.options.Optional && errors.As(err, &plain) {
		return withPreface(raw)(ctx, address)
	}
	return conn, err
}

// withPreface dials and says that this is a node.
func withPreface(raw Dialer) Dialer {
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := raw(ctx, address)
		if err != nil {
			return nil, err
		}
		if err := portmux.WritePreface(conn); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return conn, nil
	}
}

func (g *Guard) dial(ctx context.Context, address string, raw Dialer) (net.Conn, error) {
	conn, err := raw(ctx, address)
	if err != nil {
		return nil, err
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	mine := g.set.Load()
	settings := mine.Client(host, peerProtocol, clientProtocol)
	if !g.options.Identities {
		settings.Certificates = nil
	}
	settings.VerifyConnection = func(state tls.ConnectionState) error { return g.isNode(g.set.Load(), state.PeerCertificates) }
	t := tls.Client(conn, settings)
	if err := t.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // it may be closed already
		return nil, err
	}
	state := t.ConnectionState()
	check := func(set *certs.Set) error {
		return errors.Join(g.isNode(set, state.PeerCertificates), g.outdated(set, mine))
	}
	tracked := g.track(t, Holder{}, check)
	if now := g.set.Load(); now != mine { // the recheck that followed may not have seen it yet
		if err := check(now); err != nil {
			_ = tracked.Close()
			return nil, err
		}
	}
	return tracked, nil
}

// outdated says why the node that was dialled refuses what it was shown: this node's certificate
// from before, whose authority counts no more. Whoever dials again shows the new one.
func (g *Guard) outdated(set, shown *certs.Set) error {
	if !g.options.Identities || shown.Own.Leaf.Equal(set.Own.Leaf) {
		return nil
	}
	now := *set
	now.Own = shown.Own
	if err := now.VerifyOwn("", time.Now()); err != nil {
		return fmt.Errorf("this node presented its previous certificate: %w", err)
	}
	return nil
}

// isNode says whether the holder of a certificate may be a node that was dialled. TLS has
// compared the address already.
func (g *Guard) isNode(set *certs.Set, shown []*x509.Certificate) error {
	who, err := set.Verify(shown, x509.ExtKeyUsageServerAuth, time.Now())
	if err == nil && g.options.Identities && !g.options.Optional && who.Kind != certs.Node {
		err = fmt.Errorf("its certificate belongs to %s, not to a node: create a node certificate with kvctl cert node NAME", who)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: shown, Err: err}
	}
	return nil
}

// Secure is what the gRPC listener asks about new connections; nil without TLS.
func (g *Guard) Secure() portmux.Secure {
	if g == nil {
		return nil
	}
	return g.accept
}

// AdminTLS is what the admin listener shows; nil without TLS. It takes a certificate of a user, and
// demands none.
func (g *Guard) AdminTLS() *tls.Config {
	if g == nil {
		return nil
	}
	settings := &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		return &g.set.Load().Own, nil
	}}
	if g.options.Identities {
		settings.ClientAuth = tls.RequestClientCert
	}
	return settings
}

// User is the user whose certificate was shown; empty without one.
func (g *Guard) User(shown []*x509.Certificate) (string, error) {
	if len(shown) == 0 {
		return "", nil
	}
	who, err := g.admit(g.set.Load(), shown, false)
	return who.Name, err
}

// Serves reports whether the node's certificate is valid for a host name. It is false without TLS.
func (g *Guard) Serves(host string) bool {
	return g != nil && g.set.Load().Own.Leaf.VerifyHostname(host) == nil
}
