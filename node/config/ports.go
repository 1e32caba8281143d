package config

import (
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// listener is a listen address and the flag that sets it. The address is empty if it is disabled.
type listener struct{ flag, address string }

// nodePorts are the listeners for gRPC, gossip and administration.
func (c *Config) nodePorts() []listener {
	return []listener{{"--listen", c.Listen}, {"--gossip-listen", c.GossipListen}, {"--admin-listen", c.AdminListen}}
}

// clientPorts are the listeners of the HTTP API, and of the protocols of Redis and etcd.
func (c *Config) clientPorts() []listener {
	return []listener{
		{"--http-listen", c.HTTPListen}, {"--redis-listen", c.RedisListen}, {"--redis-cluster-listen", c.RedisClusterListen},
		{"--redis-sentinel-listen", c.RedisSentinelListen}, {"--etcd-listen", c.EtcdListen},
	}
}

// hostName matches a DNS name. It allows underscores, which container runtimes put into names.
var hostName = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*\.?$`)

// masterName excludes the separators of Sentinel's events and of INFO.
var masterName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,128}$`)

// clientPortProblems checks the settings of the HTTP API and the Redis ports. A setting for a
// disabled port has no effect and is not an error, so that one flag can turn the port off.
func (c *Config) clientPortProblems(f *problemList) {
	earlier := c.nodePorts()
	for _, l := range c.clientPorts() {
		if i := slices.IndexFunc(earlier, func(other listener) bool { return overlap(l.address, other.address) }); i >= 0 {
			f.add("%s %s uses the same port as %s %s: each listener needs a separate port", l.flag, l.address, earlier[i].flag, earlier[i].address)
		}
		earlier = append(earlier, l)
	}
	for _, l := range []listener{
		{"--advertise-http", c.AdvertiseHTTP}, {"--advertise-etcd", c.AdvertiseEtcd},
		{"--advertise-redis", c.AdvertiseRedis}, {"--advertise-redis-cluster", c.AdvertiseRedisCluster}, {"--advertise-redis-sentinel", c.AdvertiseRedisSentinel},
	} {
		if host, _, _ := net.SplitHostPort(l.address); host != "" && everywhere(l.address) {
			f.add("%s %s is not an address that clients can connect to: use the node's name or IP address", l.flag, l.address)
		}
	}
	for _, name := range c.RedisSentinelNames {
		if !masterName.MatchString(name) {
			f.add("--redis-sentinel-names %q is not a master name: use up to 128 letters, digits, dots, hyphens and underscores", name)
		}
	}
	for _, host := range c.HTTPAllowedHosts {
		if !hostName.MatchString(host) && net.ParseIP(host) == nil {
			f.add("--http-allowed-hosts %q is not a host name such as kv.example.com: omit the scheme and the port, and do not use wildcards", host)
		}
	}
	for _, origin := range c.HTTPAllowedOrigins {
		if !isOrigin(origin) {
			f.add("--http-allowed-origins %q is not an origin such as https://app.example.com or http://localhost:3000: "+
				"omit the path, the final slash and a default port, and do not use wildcards", origin)
		}
	}
}

// isOrigin reports whether text is an origin in the form in which browsers send it.
func isOrigin(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	defaultPort, known := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	validHost := hostName.MatchString(u.Hostname()) || net.ParseIP(u.Hostname()) != nil
	return known && validHost && u.Port() != defaultPort && text == u.Scheme+"://"+strings.TrimSuffix(u.Host, ":")
}

// overlap reports whether two listeners would bind the same port of the same interface.
func overlap(a, b string) bool {
	hostA, portA := splitListener(a)
	hostB, portB := splitListener(b)
	return portA != 0 && portA == portB && (hostA == hostB || everywhere(a) || everywhere(b))
}

// splitListener returns port 0 if the address is disabled or malformed, or if the kernel picks it.
func splitListener(address string) (host string, port int) {
	host, text, _ := net.SplitHostPort(address)
	port, _ = strconv.Atoi(text)
	if host == "localhost" {
		host = "127.0.0.1"
	}
	return host, port
}
