package access

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Options configure a Gate.
type Options struct {
	// Identifies: everybody has to say who they are, whatever the table says. Such a node waits for
	// the table, and any other lets everybody do everything until it has one.
	Identifies bool
	// Now is the time, for what is refused.
	Now func() time.Time
	// Logger gets what is refused, once a minute for each user and right.
	Logger *slog.Logger
}

// Gate decides who may do what, by the newest table it was offered. Safe for concurrent use.
type Gate struct {
	options  Options
	table    atomic.Pointer[table] // nil: not known yet
	refusals refusals
}

// New returns a gate without a table.
func New(o Options) *Gate { return &Gate{options: o} }

// Offer takes a table if it is newer (A2), and reports whether it was.
func (g *Gate) Offer(v *peerv1.VersionedAccess) (newer bool, err error) {
	if held := g.table.Load(); v == nil || held != nil && v.GetVersion() <= held.version {
		return false, nil
	}
	t, err := newTable(v.GetTable(), v.GetVersion())
	if err != nil {
		return false, err
	}
	for {
		held := g.table.Load()
		if held != nil && t.version <= held.version {
			return false, nil
		}
		if g.table.CompareAndSwap(held, t) {
			return true, nil
		}
	}
}

// Held is the table; nil while it is not known. It must not be changed.
func (g *Gate) Held() *peerv1.VersionedAccess {
	t := g.table.Load()
	if t == nil {
		return nil
	}
	return &peerv1.VersionedAccess{Table: t.source, Version: t.version}
}

// Version changes whenever the gate's decisions may have changed.
func (g *Gate) Version() uint64 {
	if t := g.table.Load(); t != nil {
		return t.version + 2
	}
	return 1
}

// Tokens reports whether some user has a token. Until then nobody is let in without a
// certificate where everybody has to say who they are.
func (g *Gate) Tokens() bool {
	t := g.table.Load()
	return t != nil && t.tokens
}

// Enforces reports whether a caller has only the rights that the table gives it.
func (g *Gate) Enforces(c *Caller) bool {
	t := g.table.Load()
	return t != nil && g.enforces(t, c)
}

// IsOperator reports whether a caller is root or has been given the operate permission, in any mode.
func (g *Gate) IsOperator(c *Caller) bool {
	t := g.table.Load()
	if c.mayAll() || t == nil {
		return c.mayAll()
	}
	may := c.by(t).grants
	return may != nil && may.rights.has(Operate)
}

// VerifiedName is the caller's name, or empty if it rests on a revoked certificate, or on an invalid
// token, which a node that does not require credentials lets pass.
func (g *Gate) VerifiedName(c *Caller) string {
	t := g.table.Load()
	if c.withToken && (t == nil || c.by(t).lapsed) || t != nil && c.name != "" && c.by(t).revoked {
		return ""
	}
	return c.name
}

// free returns the table, and whether the caller needs no right from it.
func (g *Gate) free(c *Caller) (*table, bool) {
	t := g.table.Load()
	switch {
	case c.mayAll():
		return t, true
	case t == nil:
		return nil, !g.options.Identifies
	}
	return t, t.mode == adminv1.AccessMode_ACCESS_MODE_OPEN && !g.enforces(t, c)
}

// isShutOut reports whether the caller is refused in every mode: the user is disabled, or the certificate
// or token has been revoked.
func (g *Gate) isShutOut(t *table, c *Caller) bool {
	if c.name == "" && !c.withToken {
		return false
	}
	r := c.by(t)
	return r.disabled || r.revoked || r.lapsed && g.options.Identifies
}

// enforces reports whether a caller who lacks a right is refused, and not only reported.
func (g *Gate) enforces(t *table, c *Caller) bool {
	return g.isShutOut(t, c) || g.binds(t.mode, c.name != "" && c.by(t).grants != nil)
}

// binds reports whether a mode holds a caller to its roles. Where names can be trusted, the open mode exempts
// only those who are not listed among the users (A8).
func (g *Gate) binds(mode adminv1.AccessMode, listed bool) bool {
	return mode == adminv1.AccessMode_ACCESS_MODE_ENFORCE || mode == adminv1.AccessMode_ACCESS_MODE_OPEN && listed && g.options.Identifies
}

// WouldEnforce is Enforces for a table that has not been stored yet.
func (g *Gate) WouldEnforce(source *adminv1.AccessTable, c *Caller) bool {
	return g.binds(source.GetMode(), userNames(source)[c.name])
}

// Key says why a caller may not read or write a stored key; nil: they may.
func (g *Gate) Key(c *Caller, right Right, key []byte) error {
	t, allowed := g.allows(c, right, key)
	if allowed {
		return nil
	}
	return g.refuse(t, c, right, key)
}

// MayRead reports whether a caller may read a key. It is for deciding what to show to the caller, so
// a negative answer is neither counted nor logged as a refusal.
func (g *Gate) MayRead(c *Caller, key []byte) bool {
	t, allowed := g.allows(c, Read, key)
	return allowed || t != nil && !g.enforces(t, c)
}

// MayReadAll is MayRead for every key of every database.
func (g *Gate) MayReadAll(c *Caller) bool {
	for db := range database.Count {
		if !g.MayRead(c, db.Bound(nil)) { // only the empty prefix covers the empty key
			return false
		}
	}
	return true
}

// MayWriteAny reports whether there is a key that the caller may write.
func (g *Gate) MayWriteAny(c *Caller) bool {
	t, free := g.free(c)
	if free || t == nil || c.by(t).grants == nil {
		return free
	}
	for _, granted := range c.by(t).grants.write[:database.Count] {
		if len(granted) > 0 {
			return true
		}
	}
	return false
}

// Grants reports whether a caller could use a key without a refusal being made or reported.
func (g *Gate) Grants(c *Caller, right Right, key []byte) bool {
	_, allowed := g.allows(c, right, key)
	return allowed
}

// allows returns the table, and whether it gives the caller a right to a key.
func (g *Gate) allows(c *Caller, right Right, key []byte) (t *table, allowed bool) {
	t, allowed = g.free(c)
	if !allowed && t != nil {
		if may := c.by(t).grants; may != nil {
			db, key := database.Split(key)
			_, allowed = may.keys(right)[db].of(key)
			allowed = allowed || may.keys(right)[db].coverQueueKey(key)
		}
	}
	return t, allowed
}

// Range is Key for all keys of [from, to) in a database; an empty to is no bound.
func (g *Gate) Range(c *Caller, right Right, db database.Number, from, to []byte) error {
	t, free := g.free(c)
	if free {
		return nil
	}
	if t != nil {
		if may := c.by(t).grants; may != nil {
			var lacks bool
			if db, lacks = may.keys(right).uncovered(db, from, to); !lacks {
				return nil
			}
		}
	}
	return g.refuse(t, c, right, db.Bound(from))
}

func (g *grants) keys(right Right) *byDatabase {
	if right == Read {
		return &g.read
	}
	return &g.write
}

// Call says why a caller may not make a call that needs a right; nil: they may.
func (g *Gate) Call(c *Caller, right Right) error {
	if right == Anybody {
		return nil
	}
	if right == None { // A1
		return kverr.New(kverr.Internal, "this call is denied because no permission is defined for it")
	}
	if err := g.identify(c); err != nil {
		return err
	}
	t, free := g.free(c)
	if free || right == Keys && c.name != "" && !g.locksOut(t, c) { // each key is asked for, later
		return nil
	}
	if t != nil {
		if may := c.by(t).grants; may != nil && may.rights.has(right) {
			return nil
		}
	}
	return g.refuse(t, c, right, nil)
}

// locksOut reports whether a caller is refused everything, also what needs no permission (A5).
func (g *Gate) locksOut(t *table, c *Caller) bool {
	return t != nil && c.by(t).grants == nil && g.enforces(t, c)
}

// identify refuses those who do not say who they are, where everybody has to, and who shows a
// token that is none, or none any more, or a revoked certificate.
func (g *Gate) identify(c *Caller) error {
	t := g.table.Load()
	if t != nil && c.name != "" && c.by(t).revoked {
		return t.revocation(kverr.Unauthenticated, c)
	}
	if !g.options.Identifies || c.mayAll() || c.name != "" && !c.withToken {
		return nil
	}
	switch {
	case !c.withToken:
		return errUnknownCaller
	case t == nil:
		return errNoTable
	case !t.knows(c):
		return errInvalidToken
	}
	return nil
}

// CheckToken refuses a caller without a valid token, whether or not the node requires credentials.
func (g *Gate) CheckToken(c *Caller) error {
	t := g.table.Load()
	switch {
	case t == nil:
		return errNoTable
	case !c.withToken || !t.knows(c):
		return errInvalidToken
	}
	return nil
}

func (t *table) knows(c *Caller) bool {
	user := t.users[c.name]
	return user != nil && slices.Contains(user.tokens, c.token)
}

var (
	errInvalidToken  = kverr.New(kverr.Unauthenticated, "the token is invalid or has been revoked: create one with kvctl user token NAME")
	errUnknownCaller = kverr.New(kverr.Unauthenticated,
		"a user certificate or token is required, but none was presented: pass a certificate with kvctl --certs DIR, or create one with kvctl cert user NAME")
	errNoTable = kverr.New(kverr.Unavailable,
		"this node has not loaded the users and roles yet and serves only user %s until it has: retry, or use the certificate in certs/%s", Root, Root)
)

// May reports whether a caller would have a right by a valid table that is enforced.
func May(source *adminv1.AccessTable, c *Caller, right Right) bool {
	t, err := newTable(source, 0)
	if err != nil || c.mayAll() {
		return err == nil
	}
	may := (&Caller{name: c.name, withToken: c.withToken, token: c.token, issued: c.issued}).by(t).grants
	return may != nil && may.rights.has(right)
}
