package ports

import (
	"cmp"
	"net"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/ports/wrongport"
)

// newSignpost describes the bound ports for clients that have come to the wrong one.
func (ls *Listeners) newSignpost(cfg *config.Config, grpcAddress string) wrongport.Signpost {
	redis := signFor("--redis-listen", cfg.RedisListen, cfg.AdvertiseRedis, ls.redisAddress)
	if redis.Number == "" && ls.redisClusterAddress != "" {
		redis = signFor("--redis-cluster-listen", cfg.RedisClusterListen, cfg.AdvertiseRedisCluster, ls.redisClusterAddress)
	}
	return wrongport.Signpost{TLS: cfg.TLS(), Ports: map[wrongport.Protocol]wrongport.Port{
		wrongport.GRPC:  signFor("--listen", cfg.Listen, cfg.Advertise, grpcAddress),
		wrongport.HTTP:  signFor("--http-listen", cfg.HTTPListen, cfg.AdvertiseHTTP, ls.httpAddress),
		wrongport.Redis: redis,
		wrongport.Etcd:  signFor("--etcd-listen", cfg.EtcdListen, cfg.AdvertiseEtcd, ls.etcdAddress),
	}}
}

// signFor takes a port's flag, the values of its two settings, and the address that results from them. A
// node in a container listens on all interfaces, and knows its outside port only if that is advertised.
func signFor(flag, listen, advertise, address string) wrongport.Port {
	_, number, _ := net.SplitHostPort(address) // it is empty if the port is off
	host, _, _ := net.SplitHostPort(listen)
	everywhere := net.ParseIP(cmp.Or(host, "::")).IsUnspecified()
	return wrongport.Port{Number: number, Setting: flag, MayBeMapped: everywhere && advertise == ""}
}

// Signpost lets the node's other listeners direct clients to these.
func (ls *Listeners) Signpost() wrongport.Signpost { return ls.signpost }

// Signpost is that of the listeners.
func (p *Ports) Signpost() wrongport.Signpost { return p.o.Listeners.signpost }
