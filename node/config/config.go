package config

import (
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/raftstore/state"
)

// DefaultAdminListen is where a node serves HTTP unless it is told otherwise.
const DefaultAdminListen = "127.0.0.1:7481"

// Config is what a node is told. Explain fills in the defaults.
type Config struct {
	// Name is for people: it shows in status and logs. Default: the host's name.
	Name string
	// DataDir holds everything the node must not lose. Default: ringfort-data.
	DataDir string
	// Listen is the host:port for gRPC: clients, administrators, peers.
	Listen string
	// GossipListen is the host:port for gossip, TCP and UDP.
	GossipListen string
	// AdminListen is the host:port for HTTP: metrics, readiness, profiles. Empty:
	// none. Where DefaultAdminListen is taken, a free port is used.
	AdminListen string
	// HTTPListen, RedisListen and RedisClusterListen are the addresses of the HTTP API, of the port
	// for plain Redis clients and of the port for Redis Cluster clients. Empty disables a port.
	HTTPListen, RedisListen, RedisClusterListen string
	// AdvertiseRedisCluster is where Redis Cluster clients are redirected to. If it is empty, it is
	// derived from RedisClusterListen and Advertise.
	AdvertiseRedisCluster string
	// AdvertiseRedis is the same for Redis Sentinel clients and RedisListen.
	AdvertiseRedis string
	// AdvertiseHTTP is the same for browsers and HTTPListen.
	AdvertiseHTTP string
	// RedisSentinelListen is the port that reports itself as a Redis Sentinel, and AdvertiseRedisSentinel
	// is where clients reach it.
	RedisSentinelListen, AdvertiseRedisSentinel string
	// EtcdListen is the port for etcd's protocol, and AdvertiseEtcd is where clients reach it.
	EtcdListen, AdvertiseEtcd string
	// NamespaceQuota is the quota of a new etcd namespace; 0 means none.
	NamespaceQuota int64
	// RedisSentinelNames are listed by SENTINEL MASTERS, besides mymaster.
	RedisSentinelNames []string
	// HTTPAllowedHosts are host names that the HTTP API and the admin listener accept in addition to the node's own.
	HTTPAllowedHosts []string
	// HTTPAllowedOrigins are the origins of the web pages that may use the HTTP API.
	HTTPAllowedOrigins []string
	// RedisParallelPipelines lets RedisListen keep the order of a pipeline only within each slot.
	RedisParallelPipelines bool
	// RedisParallelUsers are the users who get that order in any case.
	RedisParallelUsers []string
	// NotificationClasses are the classes of Redis keyspace notifications that are on.
	NotificationClasses string
	// RedisDivideDeletes lets a DEL that is too large for a transaction delete its keys one by one.
	RedisDivideDeletes bool
	// RedisHideSentinel leaves the command SENTINEL to RedisSentinelListen.
	RedisHideSentinel bool
	// Advertise and AdvertiseGossip are where others reach the two; empty means
	// where the node listens.
	Advertise       string
	AdvertiseGossip string
	// Join are gRPC addresses of any nodes of the cluster, or of nodes that will
	// form one with this node.
	Join []string
	// Zone is the failure domain: replicas of a shard are put into different
	// ones while there are enough.
	Zone string
	// Insecure allows listeners beyond this machine that do not authenticate their callers.
	Insecure bool
	// Certs is a directory with a node's certificate, its key and the authorities that it
	// trusts; with it everybody needs a certificate that says who they are. CertsOptional
	// serves and dials those too that have none, or speak no TLS.
	Certs         string
	CertsOptional bool
	// TLSCert and TLSKey are PEM files for the gRPC listener; TLSCA holds the
	// authorities that peers' certificates are checked against (default: the
	// system's).
	TLSCert, TLSKey, TLSCA string
	// AuditLog is the file that refusals, and what administrators do, are written to; empty: none.
	// AuditKeys has the keys in it.
	AuditLog  string
	AuditKeys bool
	// LogLevel is the least level that is logged.
	LogLevel slog.Level
	// LogFormat is "text" or "json".
	LogFormat string
	// ElectionTimeout is how long followers wait for a leader that does not answer.
	// Shorter fails over faster and takes busy machines for dead ones.
	ElectionTimeout time.Duration
	// LeaderLeases lets leaders serve linearizable gets without asking a quorum each time.
	LeaderLeases bool
	// DiskStallTimeout and DiskExitTimeout are how long the disk may hang before the node's
	// replicas step down and before it exits, if other nodes can take over.
	DiskStallTimeout, DiskExitTimeout time.Duration
	// MaxKeyBytes and MaxValueBytes bound what clients may write.
	MaxKeyBytes, MaxValueBytes int
	// MaxClientMemory bounds the memory of requests and unread answers of all clients;
	// half of it is for writes that shards queue.
	MaxClientMemory int64
	// CacheSize is the memory for blocks of the stored data.
	CacheSize int64
	// SyncPacing lets a log sync wait, so that several shards share it: fewer syncs, later
	// answers.
	SyncPacing time.Duration
	// EntriesInFlight is how many small entries a shard has in flight. What waits
	// meanwhile is merged, so more is slower unless the network is.
	EntriesInFlight int
	// MaxLogBytes bounds the Raft logs of all shards on disk; LogBytesPerShard is
	// what is kept of each for followers that were away. The first may be Auto.
	MaxLogBytes, LogBytesPerShard int64
	// MaxRetainedLogBytes is how much more a shard keeps while a member needs it; 0 is none.
	MaxRetainedLogBytes int64
	// FlushInterval bounds how long a change of state may be in the logs only. It may be Auto.
	FlushInterval time.Duration
	// LowSpace is the free disk space below which this node takes no new values; 0 is a
	// part of the disk, -1 never. BallastSize is that of the reserve file that is deleted
	// when the disk is full; 0 is a part of the disk, -1 none.
	LowSpace, BallastSize int64
	// HistoryKeep is how long changes stay in the history files; 0 turns these off. HistoryBytes limits
	// their size on this node; 0 is a part of the disk.
	HistoryKeep  time.Duration
	HistoryBytes int64
	// PreviousValues are the key prefixes whose changes record what they replace.
	PreviousValues []string
	// SplitBytes is what a shard may have before it is split, 0 for any size, or Auto.
	SplitBytes int64
	// SplitLoad is how many keys a second a shard may serve before it is split, 0 for any number, or Auto.
	SplitLoad int
	// SnapshotRate is the bytes per second sent of snapshots, 0 for no limit, or Auto.
	SnapshotRate int64
	// RepairAfter is how long a node may be silent before others get its replicas; 0 is for
	// ever. Balance has replicas and leaderships spread evenly over the nodes. Both count on
	// the node that leads the system shard.
	RepairAfter time.Duration
	Balance     bool
	// Copysets applies on the node that forms the cluster, and on the leader of the system shard.
	Copysets placement.CopysetMode
	// AvoidSlowNodes moves leaders off a node that is much slower than the others. The value on the
	// leader of the system shard applies.
	AvoidSlowNodes bool
	// VerifyInterval is how often the replicas of each shard are compared; 0 disables it.
	// VerifyRate limits the bytes per second that a node reads for that; 0 means no limit. The
	// values on the leader of the system shard apply.
	VerifyInterval time.Duration
	VerifyRate     int64
	// SlowRequestThreshold is the time from which a request is kept in the log of slow requests; 0
	// disables that log.
	SlowRequestThreshold time.Duration
	// IgnoreClusterSettings names the live settings for which the cluster's value does not apply.
	IgnoreClusterSettings []string
	// AllowStaleData starts the node even if its data directory was rolled back.
	AllowStaleData bool
	// StopTimeout bounds a graceful stop; then the node goes without grace.
	StopTimeout time.Duration
	// FaultInjection lets whoever reaches the admin listener break this node, for
	// tests. All listeners must be on loopback.
	FaultInjection bool
	// Ignored says what of the file was not read; empty: nothing.
	Ignored string
	// LiveSources says where the live settings come from. It omits defaults.
	LiveSources map[string]Source
}

// TLS reports whether the gRPC listener uses TLS.
func (c *Config) TLS() bool { return c.Certs != "" || c.TLSCert != "" && c.TLSKey != "" }

// Identifies reports whether every client needs a certificate or a token.
func (c *Config) Identifies() bool { return c.Certs != "" && !c.CertsOptional }

// problems says everything that is wrong with a complete configuration.
func (c *Config) problems() []string {
	var f problemList
	f.text("--name", c.Name, gossip.MaxName, true)
	f.text("--zone", c.Zone, gossip.MaxZone, false)
	if c.DataDir == "" {
		f.add("--data-dir must not be empty")
	}
	for _, a := range []struct {
		flag, value string
		required    bool
		anyPort     bool // 0 picks a free one
	}{
		{"--listen", c.Listen, true, true},
		{"--gossip-listen", c.GossipListen, true, true},
		{"--admin-listen", c.AdminListen, false, true},
		{"--http-listen", c.HTTPListen, false, true},
		{"--advertise-http", c.AdvertiseHTTP, false, false},
		{"--redis-listen", c.RedisListen, false, true},
		{"--redis-cluster-listen", c.RedisClusterListen, false, true},
		{"--advertise-redis", c.AdvertiseRedis, false, false},
		{"--advertise-redis-cluster", c.AdvertiseRedisCluster, false, false},
		{"--redis-sentinel-listen", c.RedisSentinelListen, false, true},
		{"--advertise-redis-sentinel", c.AdvertiseRedisSentinel, false, false},
		{"--etcd-listen", c.EtcdListen, false, true},
		{"--advertise-etcd", c.AdvertiseEtcd, false, false},
		{"--advertise", c.Advertise, false, false},
		{"--advertise-gossip", c.AdvertiseGossip, false, false},
	} {
		if a.required || a.value != "" {
			f.address(a.flag, a.value, a.anyPort)
		}
	}
	for _, seed := range c.Join {
		f.address("--join", seed, false)
	}
	if everywhere(c.Listen) && c.Advertise == "" {
		f.add("--listen %s binds all interfaces: set --advertise HOST:PORT to the address that clients and other nodes should use", c.Listen)
	}
	if _, port, err := net.SplitHostPort(c.Listen); err == nil && port != "0" && c.Listen == c.GossipListen {
		f.add("--listen and --gossip-listen are both %s: gossip needs a separate port", c.Listen)
	}
	c.clientPortProblems(&f)
	c.exposureProblems(&f)
	c.injectionProblems(&f)
	if c.Certs != "" && c.TLSCert+c.TLSKey+c.TLSCA != "" {
		f.add("--certs cannot be combined with --tls-cert, --tls-key or --tls-ca: its directory already has the certificate, key and CAs")
	}
	if c.CertsOptional && c.Certs == "" {
		f.add("--certs-optional requires --certs")
	}
	if (c.TLSCert == "") != (c.TLSKey == "") {
		f.add("--tls-cert and --tls-key must be set together")
	}
	if c.TLSCA != "" && !c.TLS() {
		f.add("--tls-ca requires --tls-cert and --tls-key")
	}
	if c.AuditKeys && c.AuditLog == "" {
		f.add("--audit-keys requires --audit-log")
	}
	if c.LogFormat != "text" && c.LogFormat != "json" {
		f.add("--log-format is %q; it must be text or json", c.LogFormat)
	}
	f.duration("--election-timeout", c.ElectionTimeout, 100*time.Millisecond, time.Minute)
	f.duration("--disk-stall-timeout", c.DiskStallTimeout, time.Second, time.Hour)
	f.duration("--disk-exit-timeout", c.DiskExitTimeout, 2*time.Second, 24*time.Hour)
	if c.DiskExitTimeout < 2*c.DiskStallTimeout {
		f.add("--disk-exit-timeout is %s; it must be at least twice --disk-stall-timeout (%s)", c.DiskExitTimeout, c.DiskStallTimeout)
	}
	f.duration("--sync-pacing", c.SyncPacing, 0, 100*time.Millisecond)
	f.size("--entries-in-flight", c.EntriesInFlight, 16)
	f.bytes("--max-client-memory", c.MaxClientMemory, 32<<20, 1<<40)
	f.bytes("--cache-size", c.CacheSize, 8<<20, 1<<40)
	if c.MaxLogBytes != Auto {
		f.bytes("--max-log-bytes", c.MaxLogBytes, 8<<20, 1<<40)
	}
	f.bytes("--log-bytes-per-shard", c.LogBytesPerShard, 64<<10, 1<<40)
	if c.MaxRetainedLogBytes != 0 {
		f.bytes("--max-retained-log-bytes", c.MaxRetainedLogBytes, 64<<10, 1<<50)
	}
	if c.FlushInterval != Auto {
		f.duration("--flush-interval", c.FlushInterval, 100*time.Millisecond, time.Hour)
	}
	if c.LowSpace > 0 {
		f.bytes("--low-space", c.LowSpace, 1<<20, 1<<50)
	}
	if c.BallastSize > 0 {
		f.bytes("--ballast-size", c.BallastSize, 1<<20, 1<<40)
	}
	if c.HistoryKeep != 0 {
		f.duration("--history-keep", c.HistoryKeep, time.Minute, 365*24*time.Hour)
	}
	if c.HistoryBytes != 0 {
		f.bytes("--history-bytes", c.HistoryBytes, 1<<20, 1<<50)
	}
	if c.NamespaceQuota != 0 {
		f.bytes("--"+NamespaceQuota, c.NamespaceQuota, 1<<20, 1<<50)
	}
	if c.SplitBytes != 0 && c.SplitBytes != Auto {
		f.bytes("--split-bytes", c.SplitBytes, 8<<20, 1<<50)
	}
	if c.SplitLoad != 0 && c.SplitLoad != Auto {
		f.size("--split-load", c.SplitLoad, 1<<30)
	}
	if c.SnapshotRate > 0 {
		f.bytes("--snapshot-rate", c.SnapshotRate, 64<<10, 1<<40)
	}
	if c.RepairAfter != 0 {
		f.duration("--repair-after", c.RepairAfter, time.Second, 365*24*time.Hour)
	}
	if c.VerifyInterval != 0 {
		f.duration("--verify-interval", c.VerifyInterval, time.Second, 365*24*time.Hour)
	}
	if c.VerifyRate > 0 {
		f.bytes("--verify-rate", c.VerifyRate, 64<<10, 1<<40)
	}
	if c.SlowRequestThreshold != 0 {
		f.duration("--slow-request-threshold", c.SlowRequestThreshold, time.Microsecond, time.Minute)
	}
	f.duration("--stop-timeout", c.StopTimeout, time.Second, 10*time.Minute)
	f.size("--max-key-bytes", c.MaxKeyBytes, state.MaxKeyBytes)
	f.size("--max-value-bytes", c.MaxValueBytes, state.MaxValueBytes)
	for _, name := range c.IgnoreClusterSettings {
		if err := CheckLiveName(name); err != nil {
			f.add("--ignore-cluster-settings is invalid: %v", err)
		}
	}
	return f
}

// exposureProblems: whatever can be reached from other machines authenticates its callers, or the
// operator has said that it need not. For the key that gossip needs, see Certificates.
func (c *Config) exposureProblems(f *problemList) {
	if c.Insecure || c.Identifies() {
		return
	}
	remedy := "set --certs (see kvctl cert create), or --insecure if the network is trusted"
	if c.CertsOptional {
		remedy = "set --insecure until you remove --certs-optional"
	}
	for _, l := range append(c.nodePorts(), c.clientPorts()...) {
		if exposed(l.address) {
			f.add("%s %s is reachable from other machines without authentication: %s", l.flag, l.address, remedy)
		}
	}
}

// injectionProblems: a node that takes faults is for tests on one machine, whatever the
// operator says about the network.
func (c *Config) injectionProblems(f *problemList) {
	if !c.FaultInjection {
		return
	}
	for _, l := range append(c.nodePorts(), c.clientPorts()...) {
		if exposed(l.address) {
			f.add("--fault-injection is only for tests on one machine, but %s %s is reachable from other machines: "+
				"use 127.0.0.1:PORT", l.flag, l.address)
		}
	}
	if c.AdminListen == "" {
		f.add("--fault-injection requires --admin-listen, which serves the fault injection API")
	}
}

// exposed reports whether a listener can be reached from other machines.
// Names other than localhost may resolve to anything.
func exposed(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil || host == "localhost" {
		return false // a malformed address is a problem of its own
	}
	ip := net.ParseIP(host)
	return ip == nil || !ip.IsLoopback()
}

// everywhere reports whether a listener binds all addresses, which is no place
// to send others to.
func everywhere(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "" || (ip != nil && ip.IsUnspecified())
}

type problemList []string

func (f *problemList) add(format string, args ...any) { *f = append(*f, fmt.Sprintf(format, args...)) }

func (f *problemList) text(flag, value string, limit int, required bool) {
	switch {
	case value == "" && required:
		f.add("%s must not be empty", flag)
	case len(value) > limit:
		f.add("%s is %d bytes long; the limit is %d", flag, len(value), limit)
	case strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r == 0x7f || r == ',' }):
		f.add("%s %q contains a space, comma or control character", flag, value)
	}
}

func (f *problemList) address(flag, value string, anyPort bool) {
	host, port, err := net.SplitHostPort(value)
	if err != nil {
		f.add("%s %q is not a host:port address such as 127.0.0.1:7401", flag, value)
		return
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || (n == 0 && !anyPort) {
		f.add("%s %q has an invalid port: use a number from 1 to 65535", flag, value)
	}
	if host == "" && !anyPort {
		f.add("%s %q has no host", flag, value)
	}
	if len(value) > gossip.MaxAddress {
		f.add("%s is %d bytes long; the limit is %d", flag, len(value), gossip.MaxAddress)
	}
}

func (f *problemList) duration(flag string, d, least, most time.Duration) {
	if d < least || d > most {
		f.add("%s is %s; it must be between %s and %s", flag, d, least, most)
	}
}

func (f *problemList) size(flag string, n, ceiling int) {
	if n < 1 || n > ceiling {
		f.add("%s is %d; it must be between 1 and %d", flag, n, ceiling)
	}
}

func (f *problemList) bytes(flag string, n, least, most int64) {
	if n < least || n > most {
		f.add("%s is %d bytes; it must be between %d and %d", flag, n, least, most)
	}
}
