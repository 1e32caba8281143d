package auth

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/auth/security"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure a Guard.
type Options struct {
	Config     *config.Config
	Gate       *access.Gate
	Map        func() *shardmap.Map   // nil for a cluster that is always a primary
	Security   *security.Guard        // nil without TLS
	Audit      *AuditLog              // nil without an audit log
	MaxClients int                    // connections to the gRPC port
	Memory     func() *clientmem.Pool // first called when a client connects
	Clock      clock.Clock
	Logger     *slog.Logger
}

// Guard admits or refuses calls.
type Guard struct {
	o           Options
	limits      *clientLimits
	anticipated atomic.Pointer[shardmap.Site]
	lease       atomic.Pointer[func() error]
}

var _ executor.Guard = (*Guard)(nil)

// NewGuard returns a guard. The caller runs the loop of its Users.
func NewGuard(o Options) *Guard { return &Guard{o: o, limits: newClientLimits(o)} }

// Users returns the usage and the limits of each user.
func (g *Guard) Users() *userlimit.Registry { return g.limits.users }

// Connections returns how many client connections to the gRPC port are open, and how many were refused.
func (g *Guard) Connections() (open, refused int64) { return g.limits.reserve.Counts() }

// AuthorizeMethod checks and audits a gRPC method that the console calls for the user of ctx.
func (g *Guard) AuthorizeMethod(ctx context.Context, method string, req any) error {
	caller, right := access.From(ctx), access.OfMethod(method)
	return g.audited(ctx, caller, method, right, req, nil, g.o.Gate.Call(caller, right))
}

// Authorize implements executor.Guard.
func (g *Guard) Authorize(ctx context.Context, call string, right access.Right) error {
	caller := access.From(ctx)
	return g.audited(ctx, caller, call, right, nil, nil, g.o.Gate.Call(caller, right))
}

// Grants implements executor.Guard.
func (g *Guard) Grants(ctx context.Context, right access.Right, key []byte) bool {
	return g.Site().Role == shardmap.Primary && g.checkPrimary(ctx) == nil && g.o.Gate.Grants(access.From(ctx), right, key)
}

// rightOf is what verbs on keys need.
var rightOf = map[kvserver.Verb]access.Right{
	kvserver.VerbGet: access.Read, kvserver.VerbScan: access.Read, kvserver.VerbWatch: access.Read, kvserver.VerbLease: access.Read,
	kvserver.VerbPut: access.Write, kvserver.VerbDelete: access.Write, kvserver.VerbAdd: access.Write, kvserver.VerbExpire: access.Write,
	kvserver.VerbSubscribe: access.Read, kvserver.VerbPublish: access.Write,
}

// AuthorizeKey checks that the caller may apply a verb to a key.
func (g *Guard) AuthorizeKey(ctx context.Context, verb kvserver.Verb, key []byte) error {
	if access.IsChecked(ctx, key) {
		return g.checkSite(ctx, verb)
	}
	err := g.o.Gate.Key(access.From(ctx), rightOf[verb], key)
	if err == nil {
		return g.checkSite(ctx, verb)
	}
	return g.audited(ctx, access.From(ctx), string(verb), rightOf[verb], nil, key, err)
}

// AuthorizeRange checks that the caller may apply a verb to a range of keys.
func (g *Guard) AuthorizeRange(ctx context.Context, verb kvserver.Verb, from, to []byte) error {
	if verb == kvserver.VerbDeleteRange { // Its scan and each of its deletes are authorized separately.
		g.auditRangeDelete(ctx, "", from, to)
		return nil
	}
	if verb == kvserver.VerbLease {
		if err := g.o.Gate.Call(access.From(ctx), access.Lease); err != nil {
			return g.audited(ctx, access.From(ctx), string(verb), access.Lease, nil, database.From(ctx).Bound(from), err)
		}
	}
	err := g.o.Gate.Range(access.From(ctx), rightOf[verb], database.From(ctx), from, to)
	if err == nil && verb == kvserver.VerbLease && database.From(ctx) == database.All { // it cannot leave out the namespaces
		err = g.o.Gate.Range(access.From(ctx), access.Read, database.Namespaces, nil, nil)
	}
	if err == nil {
		return g.checkSite(ctx, verb)
	}
	return g.audited(ctx, access.From(ctx), string(verb), rightOf[verb], nil, database.From(ctx).Bound(from), err)
}

// ActingUser returns the user for whom a call acts. Only a node may act on behalf of another (EK5).
func (g *Guard) ActingUser(ctx context.Context, onBehalfOf string) (string, error) {
	caller := access.From(ctx)
	user, right := caller.Name(), access.Keys
	if onBehalfOf != "" {
		user, right = onBehalfOf, access.Nodes
	}
	if err := g.o.Gate.Call(caller, right); err != nil {
		return "", g.audited(ctx, caller, "keep-alive", right, nil, nil, err)
	}
	if err := g.checkSite(ctx, kvserver.VerbPut); err != nil {
		if role := g.Site().Role; role != shardmap.Standby && role != shardmap.Replaced { // the demotion may be canceled
			return "", kverr.New(kverr.Unavailable, "%v", err)
		}
		return "", kverr.New(kverr.Denied, "%v", err) // only this kind makes released clients end their registrations
	}
	return user, nil
}
