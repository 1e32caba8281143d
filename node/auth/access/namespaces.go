package access

import (
	"cmp"
	"context"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
)

// The stored key of an etcd namespace holds all its keys and its limits, so only those who may use every
// database have access to it. The etcd port checks its callers' permissions on the keys inside.

type checkedKey struct{}

// Checked returns a context whose requests to namespaces have been authorized.
func Checked(ctx context.Context) context.Context { return context.WithValue(ctx, checkedKey{}, true) }

// IsChecked reports whether Checked covers a stored key.
func IsChecked(ctx context.Context, stored []byte) bool {
	db, _ := database.Split(stored)
	return db == database.Namespaces && ctx.Value(checkedKey{}) != nil
}

// Namespace returns the namespace that a caller's identity selects. Where nobody has to identify themselves, it
// still refuses an invalid token, whose holder would otherwise choose a namespace by claiming a name.
func (g *Gate) Namespace(c *Caller) (string, error) {
	t := g.table.Load()
	switch {
	case c.mayAll() || c.name == "" && !c.withToken:
		return database.DefaultNamespace, nil
	case t == nil:
		return "", errNoTable
	case c.by(t).lapsed:
		return "", errInvalidToken
	case t.users[c.name] == nil:
		return database.DefaultNamespace, nil
	case t.users[c.name].namespace == database.NoNamespace:
		return "", kverr.New(kverr.Conflict, "user %s has no etcd namespace: choose one with kvctl user set %[1]s --namespace NAMESPACE", c.name)
	}
	return cmp.Or(t.users[c.name].namespace, database.DefaultNamespace), nil
}

// InNamespace says why a caller who has begun a call in a namespace may not continue it, or returns nil.
func (g *Gate) InNamespace(c *Caller, namespace string) error {
	if err := g.Call(c, Keys); err != nil {
		return err
	}
	now, err := g.Namespace(c)
	if err == nil && now != namespace {
		return kverr.New(kverr.Denied, "user %s has been moved from namespace %s to %s: restart its client", c.name, namespace, now)
	}
	// This is not a matter for the login, because clients ask for the members before they authenticate.
	if t := g.table.Load(); err == nil && t != nil && t.defaultIsTaken && !c.mayAll() && t.users[c.name] == nil {
		return errDefaultIsTaken
	}
	return err
}

var errDefaultIsTaken = kverr.New(kverr.Conflict, "this client reaches no etcd namespace, because default has been assigned to a user: "+
	"log in as a user who has a namespace (kvctl user set NAME --namespace NAMESPACE), with its token as the password")

// NamespaceKeys says why a caller may not read or write keys of its namespace, or returns nil. As in etcd, an
// empty end stands for the key alone, and a zero byte for all keys from it on.
func (g *Gate) NamespaceKeys(c *Caller, right Right, key, end []byte) error {
	t, granted := g.namespacePrefixes(c, right)
	var covered bool
	switch string(end) {
	case "":
		_, covered = granted.of(key)
	case "\x00":
		covered = granted.cover(key, nil)
	default:
		covered = granted.cover(key, end)
	}
	if covered {
		return nil
	}
	return g.refuseWith(t, c, right, database.Namespaces.Bound(key), inNamespace)
}

// GrantsNamespace reports whether a caller has a right on all keys of its namespace. It notes no refusal.
func (g *Gate) GrantsNamespace(c *Caller, right Right) bool {
	_, granted := g.namespacePrefixes(c, right)
	return granted.cover(nil, nil)
}

// GrantsAnyNamespaceKey reports whether a caller may read or write some key of its namespace.
func (g *Gate) GrantsAnyNamespaceKey(c *Caller) bool {
	_, readable := g.namespacePrefixes(c, Read)
	_, writable := g.namespacePrefixes(c, Write)
	return len(readable)+len(writable) > 0
}

func (g *Gate) namespacePrefixes(c *Caller, right Right) (*table, prefixes) {
	t, free := g.free(c)
	switch {
	case free:
		return t, everyKey
	case t == nil || c.by(t).grants == nil:
		return t, nil
	}
	return t, c.by(t).grants.keys(right)[insideNamespace]
}

func inNamespace([]byte) (words, flag string) { return " in its etcd namespace", " --databases etcd" }
