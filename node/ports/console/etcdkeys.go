package console

import (
	"context"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
)

// This file tells users who look for the keys of etcd clients among the others where those are.

// namedNamespaces is how many namespaces fit into a sentence.
const namedNamespaces = 5

// etcdKeys are the namespaces that a user may know of.
type etcdKeys struct {
	Namespaces []string
	More       bool
}

// findNamespaces needs no quorum.
func findNamespaces(ctx context.Context, e *executor.Executor) (found etcdKeys, _ error) {
	keys := client.Prefix(database.Namespaces.Prefix(nil))
	for item, err := range e.ScanStored(ctx, keys, client.KeysOnly(), client.Limit(namedNamespaces+1), client.Any()) {
		if err != nil {
			return found, err
		}
		found.More = len(found.Namespaces) == namedNamespaces
		if name, is := database.NamespaceOf(item.Key); is && !found.More {
			found.Namespaces = append(found.Namespaces, name)
		}
	}
	return found, nil
}

// etcdKeys names all namespaces to a user who may list them, and to others only their own (UI1).
func (r *request) etcdKeys() etcdKeys {
	gate, user := r.opts.Gate, access.From(r.ctx)
	if gate.Permits(user, access.View) {
		return r.figures.namespaces.get(r.ctx).Value
	}
	if own, err := gate.Namespace(user); err == nil && gate.GrantsAnyNamespaceKey(user) {
		return etcdKeys{Namespaces: []string{own}}
	}
	return etcdKeys{}
}
