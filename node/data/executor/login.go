package executor

import (
	"context"
	"crypto/x509"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

// recheckAfter is how long a certificate counts as valid without being verified again.
const recheckAfter = time.Second

// Credentials are what a client has presented. A certificate takes precedence over a token.
type Credentials struct {
	Port         string // "http" or "redis", for the audit log
	Remote       string // the client's address, for the audit log
	Token        string
	Certificates []*x509.Certificate // from the TLS handshake, not yet verified
	// Strict refuses an invalid token even on a node that requires no credentials.
	Strict bool
}

// Guard decides and audits who may do what, as for gRPC calls.
type Guard interface {
	// Authenticate returns a context that names the caller, or an error of kind Unauthenticated.
	Authenticate(context.Context, Credentials) (context.Context, error)
	// Authorize checks a permission that does not concern keys.
	Authorize(ctx context.Context, call string, right access.Right) error
	// Grants is access.Gate.Grants.
	Grants(ctx context.Context, right access.Right, key []byte) bool
	// AuthorizeKey is kvserver.Options.Authorize.
	AuthorizeKey(ctx context.Context, verb kvserver.Verb, key []byte) error
	// AuthorizeRange is kvserver.Options.AuthorizeRange.
	AuthorizeRange(ctx context.Context, verb kvserver.Verb, from, to []byte) error
}

// login is what Authenticate leaves in a context.
type login struct {
	credentials Credentials
	verified    atomic.Int64 // by Clock.Mono
}

type loginKey struct{}

// Authenticate returns a context for the other methods. Where the caller connects from gives it no
// permission. A token or a certificate that is revoked later stops working in that context too.
func (e *Executor) Authenticate(ctx context.Context, c Credentials) (context.Context, error) {
	ctx, err := e.opts.Guard.Authenticate(ctx, c)
	if err != nil {
		return nil, err
	}
	l := &login{credentials: c}
	l.verified.Store(int64(e.opts.Clock.Mono()))
	return context.WithValue(ctx, loginKey{}, l), nil
}

// Identified is Authenticate for a call that the guard of the gRPC port has admitted. That port closes
// the connection of a certificate that is no longer valid.
func Identified(ctx context.Context) context.Context {
	return context.WithValue(ctx, loginKey{}, &login{})
}

// Authorize checks a permission that does not concern keys, such as access.View.
func (e *Executor) Authorize(ctx context.Context, call string, right access.Right) error {
	if err := e.checkLogin(ctx); err != nil {
		return err
	}
	return e.opts.Guard.Authorize(ctx, call, right)
}

// ReadsAll reports whether the caller may read every key of a database. A negative answer is not a
// refusal, so it is not audited.
func (e *Executor) ReadsAll(ctx context.Context, db database.Number) bool {
	return e.Permits(ctx, [][]byte{db.Bound(nil)}, false) // only the empty prefix covers the empty key
}

// Permits reports whether the caller may read the keys, and write them too if write is set. Like ReadsAll,
// it audits nothing.
func (e *Executor) Permits(ctx context.Context, keys [][]byte, write bool) bool {
	for _, key := range keys {
		if !e.opts.Guard.Grants(ctx, access.Read, key) || write && !e.opts.Guard.Grants(ctx, access.Write, key) {
			return false
		}
	}
	return e.checkLogin(ctx) == nil
}

// checkLogin refuses a context without a valid login. The gate notices a revoked token by itself.
func (e *Executor) checkLogin(ctx context.Context) error {
	l, ok := ctx.Value(loginKey{}).(*login)
	if !ok {
		return kverr.New(kverr.Unauthenticated, "the request was not authenticated")
	}
	if len(l.credentials.Certificates) == 0 {
		return nil
	}
	now := e.opts.Clock.Mono()
	if now-time.Duration(l.verified.Load()) < recheckAfter {
		return nil
	}
	if _, err := e.opts.Guard.Authenticate(ctx, l.credentials); err != nil {
		return err
	}
	l.verified.Store(int64(now))
	return nil
}

// admit returns the shard map if the caller is authenticated and the node belongs to a cluster.
func (e *Executor) admit(ctx context.Context) (*shardmap.Map, error) {
	if err := e.checkLogin(ctx); err != nil {
		return nil, err
	}
	m := e.opts.Map()
	if m == nil {
		return nil, kvserver.ErrNotInitialized
	}
	return m, nil
}
