package access

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/text/usertoken"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

// Caller is who makes a call. Safe for concurrent use.
type Caller struct {
	// Usage is set, before the caller is shared, by the node to which the client is connected (UL1).
	Usage *userlimit.User

	name      string // of a user; empty: nobody in particular
	node      bool
	forwarded bool // a node says who it is
	withToken bool
	token     usertoken.Sum
	issued    time.Time // of the certificate

	resolved atomic.Pointer[resolved]
}

// resolved is what a caller may do by one table.
type resolved struct {
	by       *table
	grants   *grants // nil: nothing
	lapsed   bool    // the caller has shown a token that is not valid any more
	revoked  bool    // the caller's certificate is older than a deletion of its user
	disabled bool
}

var nobody = new(Caller)

// User is the caller whose certificate names a user; empty: nobody in particular.
func User(name string) *Caller { return &Caller{name: name} }

// Certified is User with the time at which the certificate was issued.
func Certified(name string, issued time.Time) *Caller { return &Caller{name: name, issued: issued} }

// Forwarded is a user who has asked another node.
func Forwarded(name string) *Caller { return &Caller{name: name, forwarded: true} }

// Node is the caller whose certificate names a node.
func Node() *Caller { return &Caller{node: true} }

// Name is the user's; empty: nobody in particular.
func (c *Caller) Name() string { return c.name }

// Via is how the caller has shown who it is.
func (c *Caller) Via() string {
	switch {
	case c.forwarded:
		return "node"
	case c.withToken:
		return "token"
	case c.name != "":
		return "certificate"
	}
	return ""
}

// IsNode reports whether a certificate says that the caller is a node.
func (c *Caller) IsNode() bool { return c.node }

// mayAll reports whether the caller needs no entry (A4).
func (c *Caller) mayAll() bool { return c.node || c.name == Root && !c.withToken }

// by is what the caller may do by a table.
func (c *Caller) by(t *table) *resolved {
	if r := c.resolved.Load(); r != nil && r.by == t {
		return r
	}
	r := &resolved{by: t, grants: t.users[c.name], lapsed: c.withToken && !t.knows(c)}
	r.disabled = r.grants != nil && r.grants.disabled
	if deleted, was := t.deleted[c.name]; was && !c.withToken && !c.forwarded { // the forwarding node has checked it
		r.revoked = !c.issued.After(deleted)
	}
	if r.lapsed || r.revoked || r.disabled {
		r.grants = nil
	}
	c.resolved.Store(r)
	return r
}

type callerKey struct{}

// With returns a context that carries who calls.
func With(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// From is who calls; never nil.
func From(ctx context.Context) *Caller {
	if c, ok := ctx.Value(callerKey{}).(*Caller); ok {
		return c
	}
	return nobody
}

// Holder is the caller who shows a token; whether it is good is known when it is used. False: it
// is no token.
func Holder(token string) (*Caller, bool) {
	user, sum, ok := usertoken.Read(token)
	return &Caller{name: user, withToken: true, token: sum}, ok
}
