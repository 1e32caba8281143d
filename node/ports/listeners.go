package ports

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/limits/connlimit"
	"github.com/ringfort/ringfort/node/ports/resp"
	"github.com/ringfort/ringfort/node/ports/wrongport"
	"github.com/ringfort/ringfort/node/status/metrics"
	"github.com/ringfort/ringfort/shardmap"
)

// The names of the ports, which are also their flags without "-listen".
const (
	httpPort          = "http"
	redisPort         = "redis"
	redisClusterPort  = "redis-cluster"
	redisSentinelPort = "redis-sentinel"
	etcdPort          = "etcd"
)

const httpTooManyClients = "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Type: application/problem+json\r\n\r\n" +
	`{"title":"Service Unavailable","status":503,"code":"unavailable","outcome":"not-applied","detail":"this node has too many client connections; use another node"}`

// Listeners are the bound ports, and the addresses at which clients reach them.
type Listeners struct {
	byName               map[string]*connlimit.Listener
	maxClients           int
	httpAddress          string
	redisAddress         string
	redisClusterAddress  string
	redisSentinelAddress string
	etcdAddress          string
	signpost             wrongport.Signpost
}

// ListenOptions are the arguments of Listen.
type ListenOptions struct {
	Self       shardmap.Node
	Config     *config.Config
	MaxClients int // of all ports together
	Listen     func(address string) (net.Listener, error)
}

// Listen binds the configured ports, so that an address in use is found before the logs are replayed.
func Listen(o ListenOptions) (*Listeners, error) {
	ls := &Listeners{maxClients: o.MaxClients, byName: make(map[string]*connlimit.Listener)}
	budget := connlimit.New(o.MaxClients)
	for _, port := range []struct{ name, address, refusal string }{
		{httpPort, o.Config.HTTPListen, httpTooManyClients},
		{redisPort, o.Config.RedisListen, resp.TooManyClients},
		{redisClusterPort, o.Config.RedisClusterListen, resp.TooManyClients},
		{redisSentinelPort, o.Config.RedisSentinelListen, resp.TooManyClients},
		{etcdPort, o.Config.EtcdListen, ""},
	} {
		if port.address == "" {
			continue
		}
		l, err := o.Listen(port.address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("listen on %s: %w", port.address, config.ExplainListenError(err, "--"+port.name+"-listen")), ls.Close())
		}
		if o.Config.TLS() {
			port.refusal = "" // it would precede the TLS handshake
		}
		ls.byName[port.name] = budget.Listen(l, port.refusal)
	}
	if l := ls.byName[httpPort]; l != nil {
		ls.httpAddress = cmp.Or(o.Config.AdvertiseHTTP, config.ReachableAddress(o.Config.HTTPListen, l.Addr(), o.Self.Address))
	}
	if l := ls.byName[redisPort]; l != nil {
		ls.redisAddress = cmp.Or(o.Config.AdvertiseRedis, config.ReachableAddress(o.Config.RedisListen, l.Addr(), o.Self.Address))
	}
	if l := ls.byName[redisClusterPort]; l != nil {
		ls.redisClusterAddress = cmp.Or(o.Config.AdvertiseRedisCluster, config.ReachableAddress(o.Config.RedisClusterListen, l.Addr(), o.Self.Address))
	}
	if l := ls.byName[redisSentinelPort]; l != nil {
		ls.redisSentinelAddress = cmp.Or(o.Config.AdvertiseRedisSentinel, config.ReachableAddress(o.Config.RedisSentinelListen, l.Addr(), o.Self.Address))
	}
	if l := ls.byName[etcdPort]; l != nil {
		ls.etcdAddress = cmp.Or(o.Config.AdvertiseEtcd, config.ReachableAddress(o.Config.EtcdListen, l.Addr(), o.Self.Address))
	}
	ls.signpost = ls.newSignpost(o.Config, o.Self.Address)
	return ls, nil
}

// EtcdAddress returns the address at which etcd clients reach this node, or "" without that port.
func (ls *Listeners) EtcdAddress() string { return ls.etcdAddress }

// Close closes the listeners of a node that could not start.
func (ls *Listeners) Close() (err error) {
	for _, l := range ls.byName {
		err = errors.Join(err, l.Close())
	}
	return err
}

// listener returns nil for a port that is disabled.
func (ls *Listeners) listener(name string) net.Listener {
	switch l := ls.byName[name]; {
	case l == nil:
		return nil
	case name == etcdPort:
		return ls.signpost.Listen(l, etcdPort, wrongport.Etcd)
	case name == httpPort:
		return ls.signpost.Listen(l, "HTTP", wrongport.HTTP)
	case name == redisSentinelPort:
		return ls.signpost.Listen(l, "Sentinel", wrongport.Redis)
	default:
		return ls.signpost.Listen(l, "Redis", wrongport.Redis)
	}
}

// Connections returns the counts of each port, ordered by name.
func (ls *Listeners) Connections() (all []metrics.PortConnections) {
	for _, name := range slices.Sorted(maps.Keys(ls.byName)) {
		open, refused := ls.byName[name].Counts()
		all = append(all, metrics.PortConnections{Port: name, Open: open, Refused: refused})
	}
	return all
}

func (ls *Listeners) refusedRedisClients() (refused int64) {
	for _, c := range ls.Connections() {
		if c.Port != httpPort && c.Port != etcdPort {
			refused += c.Refused
		}
	}
	return refused
}
