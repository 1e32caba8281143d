package main

import (
	"context"
	"fmt"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// peer is a system that Ringfort is compared with.
type peer struct {
	name, program string
	start         func(context.Context, setup) (system, error)
}

var (
	etcdPeer  = peer{"etcd", "etcd", startRoomyEtcd}
	redisPeer = peer{"Redis", "redis-server", redisStarter(1)}
)

// startRoomyEtcd leaves room for all large values of a long run, since nothing compacts their history.
func startRoomyEtcd(_ context.Context, s setup) (system, error) {
	return startEtcdMembers(s, 3, func(string) []string {
		return []string{"--log-level", "error", "--quota-backend-bytes", fmt.Sprint(int64(64) << 30)}
	})
}

// access is an interface of Ringfort, and its counterpart in a peer.
type access struct {
	name               string
	peer               peer
	toRingfort, toPeer dialer // nil for the two command-line programs
}

var (
	goClient     = access{"Go client", etcdPeer, dialDefault, dialDefault}
	plainGRPC    = access{"gRPC", etcdPeer, dialRingfortGRPC, dialEtcdMember}
	plainHTTP    = access{"HTTP", etcdPeer, dialRingfortHTTP, dialEtcdHTTP}
	redisPlain   = access{"Redis port", etcdPeer, dialPlainPort, dialEtcdMember}
	redisSlotted = access{"Redis Cluster port", etcdPeer, dialClusterPorts, dialDefault}
	redisOnly    = access{"Redis port", redisPeer, dialPlainPort, dialDefault}
	commandLine  = access{name: "kvctl", peer: etcdPeer}
)

func (a access) dialer(c *contender, bin string) dialer {
	_, ours := c.system.(*ringfort)
	switch {
	case a.toRingfort == nil && ours:
		return dialKvctl(kvctlBeside(c.binary))
	case a.toRingfort == nil:
		return dialEtcdctl(bin)
	case ours:
		return a.toRingfort
	}
	return a.toPeer
}

// reached is a system whose client objects use one interface.
type reached struct {
	system
	dial    dialer
	clients atomic.Int64
}

func (r *reached) connect(ctx context.Context) (store, error) {
	return r.dial(ctx, r.system, int(r.clients.Add(1)))
}

func dialDefault(ctx context.Context, s system, _ int) (store, error) { return s.connect(ctx) }

// dialEtcdMember connects to one member. etcd's client then only passes calls on to the generated stubs.
func dialEtcdMember(_ context.Context, s system, number int) (store, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{s.(*etcd).member(number)}})
	if err != nil {
		return nil, err
	}
	return etcdStore{c}, nil
}

// member spreads clients over the members, as a load balancer would.
func (e *etcd) member(client int) string { return e.endpoints[client%len(e.endpoints)] }
