package main

import "context"

// etcdPort gives both systems the same requests from etcd's Go client.
var etcdPort = access{name: "etcd port", peer: etcdPeer, toRingfort: dialDefault, toPeer: dialDefault}

// namespace is a Ringfort cluster as etcd's client sees it.
type namespace struct{ *ringfort }

func (n *namespace) connect(ctx context.Context) (store, error) {
	return (&etcd{endpoints: n.etcdEndpoints()}).connect(ctx)
}

func (r *ringfort) etcdEndpoints() (addresses []string) {
	for _, n := range r.nodes {
		addresses = append(addresses, n.EtcdAddress)
	}
	return addresses
}

// useNamespace lets a build of Ringfort take part through its default namespace, which gets the same keys
// as etcd when it is first used.
func (b *tableBench) useNamespace(ctx context.Context, c *contender) error {
	r, ours := c.system.(*ringfort)
	if !ours {
		return nil
	}
	c.system = &namespace{r}
	if b.preloadedNamespaces[c.name] {
		return nil
	}
	b.preloadedNamespaces[c.name] = true
	return b.preload(ctx, c, key)
}
