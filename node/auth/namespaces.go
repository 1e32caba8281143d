package auth

import (
	"context"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/auth/access"
)

// This file has what the etcd port asks about the keys inside a namespace.

// AuthorizeNamespace checks that the caller may still connect, and still has this namespace.
func (g *Guard) AuthorizeNamespace(ctx context.Context, namespace string) error {
	caller := access.From(ctx)
	if err := g.o.Gate.InNamespace(caller, namespace); err != nil {
		return g.audited(ctx, caller, "etcd", access.Keys, nil, nil, err)
	}
	return nil
}

// AuthorizeNamespaceKeys is access.Gate.NamespaceKeys, and audits a refusal.
func (g *Guard) AuthorizeNamespaceKeys(ctx context.Context, right access.Right, key, end []byte) error {
	caller := access.From(ctx)
	if err := g.o.Gate.NamespaceKeys(caller, right, key, end); err != nil {
		return g.audited(ctx, caller, "etcd", right, nil, database.Namespaces.Bound(key), err)
	}
	return nil
}

// AuthorizeAnyNamespaceKey refuses a caller without any permission in its namespace, and audits that.
func (g *Guard) AuthorizeAnyNamespaceKey(ctx context.Context) error {
	if g.o.Gate.GrantsAnyNamespaceKey(access.From(ctx)) {
		return nil
	}
	return g.AuthorizeNamespaceKeys(ctx, access.Write, nil, []byte{0})
}

// AuditNamespaceDelete logs a range delete in a namespace. As in etcd, a zero byte stands for no bound.
func (g *Guard) AuditNamespaceDelete(ctx context.Context, namespace string, key, end []byte) {
	bound := func(b []byte) []byte {
		if string(b) == "\x00" {
			return nil
		}
		return b
	}
	g.auditRangeDelete(database.With(ctx, database.Namespaces), namespace, bound(key), bound(end))
}

// GrantsNamespace is access.Gate.GrantsNamespace.
func (g *Guard) GrantsNamespace(ctx context.Context, right access.Right) bool {
	return g.o.Gate.GrantsNamespace(access.From(ctx), right)
}
