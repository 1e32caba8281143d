package console

import (
	"cmp"
	"net/url"
	"slices"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// shownConsoles bounds the links to other nodes, which must fit into a banner.
const shownConsoles = 6

// addresses say where clients reach a node. A port that the node has not reported is empty.
type addresses struct {
	Name                                string
	HTTP, Redis, RedisCluster, Sentinel string
	Etcd                                string
	Silent                              bool // the node did not answer, so they are the last known ones
	id                                  shardmap.NodeID
}

// addressBook has an entry for each member of the cluster, ordered by name.
type addressBook []addresses

func newAddressBook(members []shardmap.Node, reports map[shardmap.NodeID]*peerv1.LeadershipsResponse, before addressBook) (book addressBook) {
	known := make(map[shardmap.NodeID]addresses)
	for _, a := range before {
		known[a.id] = a
	}
	for _, n := range members {
		a := known[n.ID]
		r, answered := reports[n.ID]
		if answered {
			a = addresses{HTTP: r.HttpAddress, Redis: r.RedisAddress, RedisCluster: r.RedisClusterAddress, Sentinel: r.RedisSentinelAddress, Etcd: r.EtcdAddress}
		}
		a.id, a.Name, a.Silent = n.ID, n.Name, !answered
		book = append(book, a)
	}
	slices.SortFunc(book, func(a, b addresses) int { return cmp.Compare(a.Name, b.Name) })
	return book
}

// Console returns the URL of the node's console. It has no scheme, because a proxy may add TLS.
func (a addresses) Console() string { return (&url.URL{Host: a.HTTP, Path: "/ui/"}).String() }

// otherConsoles returns the nodes to turn to when this one is gone, with those that answer first. It
// omits any at the host that the browser already uses.
func (book addressBook) otherConsoles(self, host string) []addresses {
	var answering, silent []addresses
	for _, a := range book {
		switch {
		case a.Name == self || a.HTTP == "" || a.HTTP == host:
		case a.Silent:
			silent = append(silent, a)
		default:
			answering = append(answering, a)
		}
	}
	others := append(answering, silent...)
	return others[:min(len(others), shownConsoles)]
}

// consolesPage has only the frame, from which a page that is not reloaded renews its links to other nodes.
func consolesPage(*request) (page, error) { return page{template: "consoles", Title: "Consoles"}, nil }

// HasCluster reports whether any node has a Redis Cluster port.
func (book addressBook) HasCluster() bool {
	return slices.ContainsFunc(book, func(a addresses) bool { return a.RedisCluster != "" })
}

// HasSentinel reports whether any node has a Sentinel port.
func (book addressBook) HasSentinel() bool {
	return slices.ContainsFunc(book, func(a addresses) bool { return a.Sentinel != "" })
}

// HasEtcd reports whether any node has an etcd port.
func (book addressBook) HasEtcd() bool {
	return slices.ContainsFunc(book, func(a addresses) bool { return a.Etcd != "" })
}
