package node

import (
	"context"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/keepalive"
)

// This file connects the owners of ephemeral keys to the node.

func (n *Node) keepAliveService() *keepalive.Service {
	return &keepalive.Service{Registry: n.store.Load().Ephemeral(), User: n.actingUser, Locate: n.kv.Locate}
}

// owners lets a port renew and release ephemeral keys on all nodes.
func (p *ports) owners() *keepalive.Cluster {
	n := p.n
	return &keepalive.Cluster{
		Self: n.self.ID, Local: n.keepAliveService(), Map: n.maps.Map, Peer: n.pool.Ready,
		Do: func(ctx context.Context, ops []*kvv1.Operation) []*kvv1.Answer {
			return p.executor.Do(ctx, ops, executor.Mode{})
		},
	}
}

// actingUser returns the user for whom a call acts. Only a node may act on behalf of another (EK5).
func (n *Node) actingUser(ctx context.Context, onBehalfOf string) (string, error) {
	caller := access.From(ctx)
	user, right := caller.Name(), access.Keys
	if onBehalfOf != "" {
		user, right = onBehalfOf, access.Nodes
	}
	if err := n.access.Call(caller, right); err != nil {
		return "", n.audited(ctx, caller, "keep-alive", right, nil, nil, err)
	}
	return user, nil
}
