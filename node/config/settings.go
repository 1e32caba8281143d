package config

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/text/durations"
	"github.com/ringfort/ringfort/internal/text/sizes"
	"github.com/ringfort/ringfort/node/control/placement"
)

// setting is one flag and its environment variable.
type setting struct {
	name, value, help string // value is its placeholder in the help text
	def               string
	absent            string // where there is no default: what holds when it is not set
	isSwitch          bool
	set               func(*Config, string) error
	// live returns the value of a setting that is also a cluster setting. It is nil for all others.
	live func(*Config) any
	// shared marks a live setting that should be equal on all nodes.
	shared bool
	// sharedAuto is what nodes of 0.9.0 report for auto. All nodes do so until the upgrade is finished.
	sharedAuto any
	// autoSize returns what auto means for a size that depends on the process's memory.
	autoSize func(memory uint64) uint64
}

// NamespaceQuota is the name of the setting for Config.NamespaceQuota.
const NamespaceQuota = "namespace-quota"

// envPrefix is what every variable starts with.
const envPrefix = "RINGFORT_NODE_"

func (s setting) envName() string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(s.name, "-", "_"))
}

// isList reports whether the setting takes several values, which a file may give as a YAML list.
func (s setting) isList() bool { return strings.HasSuffix(s.value, ",…") }

// settings, in the order in which help lists them and problems are reported.
var settings = []setting{
	{name: "name", value: "NAME", absent: "required, because this host has no name",
		help: "Name of the node in status output and logs.",
		set:  text(func(c *Config) *string { return &c.Name })},
	{name: "data-dir", value: "DIR", def: "ringfort-data",
		help: "Directory that holds the node's identity and data. A node that starts with an empty directory is a new node.",
		set:  text(func(c *Config) *string { return &c.DataDir })},
	{name: "listen", value: "HOST:PORT", def: "127.0.0.1:7401",
		help: "Address of the gRPC listener for clients, administrators and other nodes.",
		set:  text(func(c *Config) *string { return &c.Listen })},
	{name: "gossip-listen", value: "HOST:PORT", def: "127.0.0.1:7501",
		help: "Address of the gossip listener, which uses both TCP and UDP.",
		set:  text(func(c *Config) *string { return &c.GossipListen })},
	{name: "admin-listen", value: "HOST:PORT", def: DefaultAdminListen,
		help: "Address of the HTTP listener for metrics, health checks and profiles, or off to disable it. If the default address is " +
			"in use, the node picks a free port.",
		set: optionalListener(func(c *Config) *string { return &c.AdminListen })},
	{name: "advertise", value: "HOST:PORT", absent: "not set: the same as listen",
		help: "Address at which clients and other nodes reach --listen. Required if --listen binds all interfaces.",
		set:  text(func(c *Config) *string { return &c.Advertise })},
	{name: "advertise-gossip", value: "HOST:PORT", absent: "not set: the same as gossip-listen",
		help: "Address at which other nodes reach --gossip-listen.",
		set:  text(func(c *Config) *string { return &c.AdvertiseGossip })},
	{name: "join", value: "HOST:PORT,…", absent: "not set: none",
		help: "Comma-separated gRPC addresses of one or more nodes of the cluster to join, or of the nodes that will form a new " +
			"cluster with this one.",
		set: list(func(c *Config) *[]string { return &c.Join })},
	{name: "http-listen", value: "HOST:PORT", def: "off",
		help: "Address of the HTTP API for keys and values, or off to disable it.",
		set:  optionalListener(func(c *Config) *string { return &c.HTTPListen })},
	{name: "advertise-http", value: "HOST:PORT", absent: "not set: derived from http-listen and advertise",
		help: "Address at which browsers and HTTP clients reach --http-listen. The consoles of other nodes link to it. Set it if a " +
			"proxy or a port mapping lies between the clients and the node.",
		set: text(func(c *Config) *string { return &c.AdvertiseHTTP })},
	{name: "http-allowed-hosts", value: "HOST,…", absent: "not set: none",
		help: "Comma-separated host names, without ports, under which clients reach the HTTP API, etcd's JSON gateway or the admin listener. IP addresses, localhost and the " +
			"hosts of --advertise and of the port's advertised address are always accepted. Requests for other names are rejected, which prevents DNS rebinding.",
		set: list(func(c *Config) *[]string { return &c.HTTPAllowedHosts })},
	{name: "http-allowed-origins", value: "ORIGIN,…", absent: "not set: none",
		help: "Comma-separated origins, such as https://app.example.com, whose web pages may use the HTTP API (CORS). On a cluster " +
			"without certificates, these pages can read and change every key. On a secure cluster, they need a token.",
		set: list(func(c *Config) *[]string { return &c.HTTPAllowedOrigins })},
	{name: "redis-listen", value: "HOST:PORT", def: "off",
		help: "Address for Redis clients that are not in cluster mode, or off to disable it. The node forwards each command to the " +
			"shard's leader.",
		set: optionalListener(func(c *Config) *string { return &c.RedisListen })},
	{name: "advertise-redis", value: "HOST:PORT", absent: "not set: derived from redis-listen and advertise",
		help: "Address at which clients reach --redis-listen. Redis Sentinel clients are sent there, and the console shows it. Set it " +
			"if a proxy or a port mapping lies between the clients and the node.",
		set: text(func(c *Config) *string { return &c.AdvertiseRedis })},
	{name: "redis-parallel-pipelines", isSwitch: true, absent: "not set: false",
		help: "Keep the order of a pipeline on --redis-listen only among the commands of each slot, which is much faster for " +
			"pipelines that span shards. By default, all commands of a pipeline take effect strictly in order.",
		set: yesNo(func(c *Config) *bool { return &c.RedisParallelPipelines })},
	{name: "redis-parallel-users", value: "USER,…", def: "off",
		help: "Comma-separated users, or * for all clients, whose pipelines keep their order only within each slot, as with " +
			"--redis-parallel-pipelines. A connection can choose for itself with CLIENT PIPELINE.",
		set: setParallelUsers, live: parallelUsersText},
	{name: Notifications, value: "CLASSES", def: "off",
		help: "Keyspace notifications for Redis subscribers: g for deletions and x for expirations, with K for the channels of " +
			"keys and E for those of events, as in Egx. CONFIG SET on a Redis port changes the cluster setting.",
		set: setNotifications, live: notificationsText, shared: true},
	{name: "redis-divide-deletes", value: "on|off", def: "off",
		help: "Let a Redis DEL or UNLINK that is too large for one transaction delete its keys one by one, instead of refusing it. " +
			"Such a command is not atomic.",
		set:  onOff(func(c *Config) *bool { return &c.RedisDivideDeletes }),
		live: func(c *Config) any { return c.RedisDivideDeletes }},
	{name: "redis-hide-sentinel", value: "on|off", def: "off",
		help: "Refuse the command SENTINEL on --redis-listen, for tools that would take that port for a sentinel. " +
			"Sentinel clients then need --redis-sentinel-listen.",
		set:  onOff(func(c *Config) *bool { return &c.RedisHideSentinel }),
		live: func(c *Config) any { return c.RedisHideSentinel }},
	{name: "redis-cluster-listen", value: "HOST:PORT", def: "off",
		help: "Address for Redis Cluster clients, or off to disable it. The node redirects each client to the shard's leader, so " +
			"enable it on all nodes.",
		set: optionalListener(func(c *Config) *string { return &c.RedisClusterListen })},
	{name: "advertise-redis-cluster", value: "HOST:PORT", absent: "not set: derived from redis-cluster-listen and advertise",
		help: "Address at which Redis Cluster clients reach --redis-cluster-listen. Set it if a proxy or a port mapping lies " +
			"between the clients and the node.",
		set: text(func(c *Config) *string { return &c.AdvertiseRedisCluster })},
	{name: "redis-sentinel-listen", value: "HOST:PORT", def: "off",
		help: "Address of a port that reports itself as a Redis Sentinel, or off to disable it. It serves no data, and sends clients " +
			"to --redis-listen. StackExchange.Redis needs it; most clients can also use --redis-listen as their sentinel.",
		set: optionalListener(func(c *Config) *string { return &c.RedisSentinelListen })},
	{name: "advertise-redis-sentinel", value: "HOST:PORT", absent: "not set: derived from redis-sentinel-listen and advertise",
		help: "Address at which clients reach --redis-sentinel-listen. Set it if a proxy or a port mapping lies between the " +
			"clients and the node.",
		set: text(func(c *Config) *string { return &c.AdvertiseRedisSentinel })},
	{name: "etcd-listen", value: "HOST:PORT", def: "off",
		help: "Address of the port for etcd clients, or off to disable it. It serves etcd's gRPC API and its JSON gateway.",
		set:  optionalListener(func(c *Config) *string { return &c.EtcdListen })},
	{name: "advertise-etcd", value: "HOST:PORT", absent: "not set: derived from etcd-listen and advertise",
		help: "Address at which clients reach --etcd-listen, which etcd's member list shows. Set it if a proxy or a port mapping " +
			"lies between the clients and the node.",
		set: text(func(c *Config) *string { return &c.AdvertiseEtcd })},
	{name: NamespaceQuota, value: "SIZE", def: "2GiB",
		help: "Quota of a new etcd namespace, unless its creator names one. 0 means no quota. A change does not affect " +
			"existing namespaces, whose quotas kvctl namespace limit changes.",
		set:  size(func(c *Config) *int64 { return &c.NamespaceQuota }),
		live: func(c *Config) any { return c.NamespaceQuota }},
	{name: "redis-sentinel-names", value: "NAME,…", absent: "not set: none",
		help: "Comma-separated master names that SENTINEL MASTERS lists besides mymaster. redis-py can use only listed names; " +
			"most clients can use any. Give all nodes the same list.",
		set: list(func(c *Config) *[]string { return &c.RedisSentinelNames })},
	{name: "zone", value: "ZONE", absent: "not set: none",
		help: "Failure domain of the node, such as a rack. The replicas of a shard are placed in different zones where possible.",
		set:  text(func(c *Config) *string { return &c.Zone })},
	{name: "insecure", isSwitch: true, absent: "not set: false",
		help: "Allow non-loopback listeners without --certs, or with --certs-optional. Anyone who can reach them has full access and can forge " +
			"gossip to redirect a shard's Raft log. Use it only on a trusted network.",
		set: yesNo(func(c *Config) *bool { return &c.Insecure })},
	{name: "certs", value: "DIR", absent: "not set: no mutual TLS",
		help: "Enable mutual TLS and encrypted gossip. The directory holds the node's certificate and private key, the CA " +
			"certificates and the gossip key; kvctl cert create generates it. Clients and other nodes must then authenticate.",
		set: text(func(c *Config) *string { return &c.Certs })},
	{name: "certs-optional", isSwitch: true, absent: "not set: false",
		help: "With --certs, also accept and make connections without a certificate or without TLS. Use it only while you migrate a " +
			"running cluster to mutual TLS. Non-loopback listeners then require --insecure.",
		set: yesNo(func(c *Config) *bool { return &c.CertsOptional })},
	{name: "tls-cert", value: "FILE", absent: "not set: no TLS",
		help: "Certificate (PEM) of the gRPC, HTTP API and Redis listeners, for TLS without client authentication. It requires " +
			"--tls-key, and --insecure for non-loopback listeners. It cannot be combined with --certs.",
		set: text(func(c *Config) *string { return &c.TLSCert })},
	{name: "tls-key", value: "FILE", absent: "not set: no TLS",
		help: "Private key (PEM) for --tls-cert.",
		set:  text(func(c *Config) *string { return &c.TLSKey })},
	{name: "tls-ca", value: "FILE", absent: "not set: the system's CAs",
		help: "CA certificates (PEM) that verify the --tls-cert of other nodes. Gossip is not authenticated in this mode, so forged " +
			"gossip can redirect a shard's Raft log to anyone who has a certificate from these CAs.",
		set: text(func(c *Config) *string { return &c.TLSCA })},
	{name: "audit-log", value: "FILE", absent: "not set: no audit log",
		help: "Append a line of JSON to this file for each denied request, administrative call and range delete. Administrative calls " +
			"are logged before they run.",
		set: text(func(c *Config) *string { return &c.AuditLog })},
	{name: "audit-keys", isSwitch: true, absent: "not set: false",
		help: "Include keys in the audit log. It requires --audit-log.",
		set:  yesNo(func(c *Config) *bool { return &c.AuditKeys })},
	{name: "log-level", value: "LEVEL", def: "info",
		help: "Lowest severity to log: debug, info, warn or error. Use kvctl node log-level to change it while the node runs.",
		set:  setLogLevel},
	{name: "log-format", value: "FORMAT", def: "text",
		help: "Format of the log, which goes to standard error: text or json.",
		set:  setLogFormat},
	{name: "election-timeout", value: "DURATION", def: "500ms",
		help: "Raft election timeout. A follower starts an election after it has not heard from its leader for " +
			"this duration. A shorter timeout fails over faster, but may mistake a busy node for a failed one. " +
			"On slow disks, candidates wait longer for votes automatically.",
		set:  duration(func(c *Config) *time.Duration { return &c.ElectionTimeout }),
		live: func(c *Config) any { return c.ElectionTimeout }, shared: true},
	{name: "leader-leases", value: "on|off", def: "off",
		help: "Let leaders serve linearizable gets under a lease, which saves a round trip. Reads then depend on the nodes' clocks " +
			"running at nearly the same rate, and a failover takes up to 300 ms longer.",
		set:  onOff(func(c *Config) *bool { return &c.LeaderLeases }),
		live: func(c *Config) any { return c.LeaderLeases }, shared: true},
	{name: "max-key-bytes", value: "N", def: "4096",
		help: "Maximum size of a key that can be written, in bytes (at most 4096).",
		set:  size(func(c *Config) *int { return &c.MaxKeyBytes }),
		live: func(c *Config) any { return c.MaxKeyBytes }, shared: true},
	{name: "max-value-bytes", value: "N", def: "1048576",
		help: "Maximum size of a value, in bytes or with a unit such as 4MiB (at most 8MiB). Below the default, it also limits the elements of collections.",
		set:  size(func(c *Config) *int { return &c.MaxValueBytes }),
		live: func(c *Config) any { return c.MaxValueBytes }, shared: true},
	{name: "max-client-memory", value: "SIZE", def: "auto", autoSize: autoClientMemory,
		help: "Memory limit for the requests and unread responses of all clients (at least 32MiB). Writes that are queued in shards " +
			"may use half of it. auto is half of the memory above 1GiB that the process may use, between 64MiB and 512MiB.",
		set: size(func(c *Config) *int64 { return &c.MaxClientMemory })},
	{name: "cache-size", value: "SIZE", def: "auto", autoSize: autoCacheSize,
		help: "Size of the cache for stored data (at least 8MiB). auto is one sixteenth of the memory that the process may " +
			"use, and at least 128MiB. See docs/operate/sizing.md.",
		set: size(func(c *Config) *int64 { return &c.CacheSize })},
	{name: "slow-request-threshold", value: "DURATION", def: "100ms",
		help: "Requests that spend at least this long on the node are kept in its log of slow requests, which kvctl slowlog shows. " +
			"0s disables the log. See docs/operate/monitoring.md.",
		set:  duration(func(c *Config) *time.Duration { return &c.SlowRequestThreshold }),
		live: func(c *Config) any { return c.SlowRequestThreshold }},
	{name: "sync-pacing", value: "DURATION", def: "0s",
		help: "Delay before each sync of the Raft log, so that several shards can share the sync. A delay reduces the number of syncs " +
			"and adds to write latency.",
		set: duration(func(c *Config) *time.Duration { return &c.SyncPacing })},
	{name: "entries-in-flight", value: "N", def: "1",
		help: "Maximum number of small Raft entries that a shard replicates at a time (at most 16). Writes that have to wait are " +
			"batched into the next entry.",
		set: number(func(c *Config) *int { return &c.EntriesInFlight })},
	{name: "max-log-bytes", value: "SIZE", def: "auto",
		help: "Disk space for the Raft logs of all shards on this node. Above it, logs are truncated earlier. At 1.5 times this size, " +
			"the node rejects writes as overloaded. auto is 256MiB, or 1GiB on a large node. See docs/reference/storage.md.",
		set: orAuto(size, func(c *Config) *int64 { return &c.MaxLogBytes })},
	{name: "log-bytes-per-shard", value: "SIZE", def: "16MiB",
		help: "Amount of Raft log that each shard keeps for lagging followers, within --max-log-bytes. --max-retained-log-bytes " +
			"covers followers that are further behind.",
		set: size(func(c *Config) *int64 { return &c.LogBytesPerShard })},
	{name: "max-retained-log-bytes", value: "SIZE", def: "64GiB",
		help: "Additional Raft log that each shard retains while one of its replicas needs it, so that the replica catches up " +
			"without a snapshot. It does not count towards --max-log-bytes, and is also limited by the size of the shard and by " +
			"the free disk space. 0 disables it.",
		set: size(func(c *Config) *int64 { return &c.MaxRetainedLogBytes })},
	{name: "flush-interval", value: "DURATION", def: "auto",
		help: "Maximum time between flushes of the state database while it has changes. It limits how much of the Raft log a restart " +
			"replays. auto is 30s, and on a large node it grows with the data, up to 8m. See docs/reference/storage.md.",
		set: orAuto(duration, func(c *Config) *time.Duration { return &c.FlushInterval })},
	{name: "previous-values", value: "PREFIX,…", def: "off",
		help: "Comma-separated key prefixes, or * for all keys, whose changes record the string that they replace, for watches and " +
			"kvctl history. They apply in every database, and each write under them costs a read.",
		set: setPreviousValues, live: previousValuesText, shared: true},
	{name: "split-bytes", value: "SIZE", def: "auto", sharedAuto: autoSplitBytes,
		help: "Split a shard that holds more data than this. It bounds how long one replica takes to copy. auto is 64GiB, but a " +
			"cluster's only shard may grow to a fifth of the smallest disk. 0 disables splitting by size, splitting for new nodes " +
			"or full tables, and merging.",
		set:  orAuto(size, func(c *Config) *int64 { return &c.SplitBytes }),
		live: func(c *Config) any { return c.SplitBytes }, shared: true},
	{name: "split-load", value: "N", def: "auto", sharedAuto: autoSplitLoad,
		help: "Split a shard whose sustained load exceeds both this many keys per second and 1.25 times one node's share of the " +
			"cluster's load, if sampled requests predict a gain. auto is 1000 for each core of a node and at most 10000, but " +
			"the leader's CPU or the shard's apply loop must then also be over 70% busy. 0 disables splitting by load.",
		set:  orAuto(number, func(c *Config) *int { return &c.SplitLoad }),
		live: func(c *Config) any { return c.SplitLoad }, shared: true},
	{name: "snapshot-rate", value: "SIZE", def: "auto",
		help: "Maximum bytes per second at which this node sends snapshots. auto is 64MiB, but a repair goes faster as long as " +
			"clients keep about 80% of their rate. 0 means no limit.",
		set:  orAuto(rate, func(c *Config) *int64 { return &c.SnapshotRate }),
		live: func(c *Config) any { return c.SnapshotRate }},
	{name: "low-space", value: "SIZE", def: "auto",
		help: "Free disk space below which the node rejects puts. Below half of it, the node also throttles deletes. auto is 5% of " +
			"the disk, between 64MiB and 4GiB; off disables the check.",
		set: sizeOrWord(func(c *Config) *int64 { return &c.LowSpace })},
	{name: "ballast-size", value: "SIZE", def: "auto",
		help: "Size of the ballast, a reserve file that the node deletes when the disk is full so that it can keep running. auto is " +
			"1% of the disk, at most 16MiB; off disables the ballast.",
		set: sizeOrWord(func(c *Config) *int64 { return &c.BallastSize })},
	{name: "history-keep", value: "DURATION", def: "24h",
		help: "How long changes stay on disk, so that watches and continuous backups can resume from them (at least 1m). This " +
			"includes values that were later deleted or overwritten. 0s turns the history off and deletes its files.",
		set:  duration(func(c *Config) *time.Duration { return &c.HistoryKeep }),
		live: func(c *Config) any { return c.HistoryKeep }, shared: true},
	{name: "history-bytes", value: "SIZE", def: "auto",
		help: "Maximum disk space for the change history on each node (at least 1MiB). auto is 5% of the disk. The node deletes " +
			"the oldest changes at this size, and also before its disk space becomes low.",
		set:  sizeOrAuto(func(c *Config) *int64 { return &c.HistoryBytes }),
		live: func(c *Config) any { return autoIfZero(c.HistoryBytes) }},
	{name: "disk-stall-timeout", value: "DURATION", def: "2s",
		help: "How long the disk may hang before the node's replicas step down, in the shards that other nodes can lead.",
		set:  duration(func(c *Config) *time.Duration { return &c.DiskStallTimeout })},
	{name: "disk-exit-timeout", value: "DURATION", def: "15s",
		help: "How long the disk may hang before the node exits with code 7 (at least twice --disk-stall-timeout). " +
			"The time does not count while the node is the only voter of a shard, while the other voters have no quorum " +
			"because they are stalled or unreachable, or while no peer is known to have a working disk.",
		set: duration(func(c *Config) *time.Duration { return &c.DiskExitTimeout })},
	{name: "repair-after", value: "DURATION", def: "5m",
		help: "How long a node may be unreachable before its replicas are rebuilt on other nodes. 0s disables automatic repair.",
		set:  duration(func(c *Config) *time.Duration { return &c.RepairAfter }),
		live: func(c *Config) any { return c.RepairAfter }, shared: true},
	{name: "balance", value: "on|off", def: "on",
		help: "Rebalance replicas and leaders across the nodes automatically.",
		set:  onOff(func(c *Config) *bool { return &c.Balance }),
		live: func(c *Config) any { return c.Balance }, shared: true},
	{name: "copysets", value: "auto|on|off", def: "auto",
		help: "Keep the replicas of each shard within one fixed set of nodes. Requests and scans then cost less, but fewer nodes " +
			"share the repair of a lost one. auto is on for new clusters, and off for those that were formed without copysets.",
		set:  parsed(func(c *Config) *placement.CopysetMode { return &c.Copysets }, placement.ParseCopysetMode, "not auto, on or off"),
		live: func(c *Config) any { return c.Copysets }, shared: true},
	{name: "avoid-slow-nodes", value: "on|off", def: "on",
		help: "Move leaders away from a node whose processor or disk is much slower than those of the others, until it has recovered.",
		set:  onOff(func(c *Config) *bool { return &c.AvoidSlowNodes }),
		live: func(c *Config) any { return c.AvoidSlowNodes }, shared: true},
	{name: "verify-interval", value: "DURATION", def: "24h",
		help: "How often the replicas of each shard are compared in the background. 0s disables background verification.",
		set:  duration(func(c *Config) *time.Duration { return &c.VerifyInterval }),
		live: func(c *Config) any { return c.VerifyInterval }, shared: true},
	{name: "verify-rate", value: "SIZE", def: "auto", sharedAuto: autoVerifyRate,
		help: "Maximum bytes per second that a node reads for background verification. 0 means no limit. auto is 16MiB, and " +
			"rises to as much as 128MiB if the data cannot otherwise be read within --verify-interval.",
		set:  orAuto(rate, func(c *Config) *int64 { return &c.VerifyRate }),
		live: func(c *Config) any { return c.VerifyRate }, shared: true},
	{name: "ignore-cluster-settings", value: "NAME,…", absent: "not set: none",
		help: "Comma-separated settings for which this node keeps its own value, even if kvctl settings set has stored one for the " +
			"cluster. See docs/operate/operations.md.",
		set: list(func(c *Config) *[]string { return &c.IgnoreClusterSettings })},
	{name: "allow-stale-data", isSwitch: true, absent: "not set: false",
		help: "Start even if the data directory was restored from an older image. Acknowledged writes may be lost. See " +
			"docs/operate/divergence.md.",
		set: yesNo(func(c *Config) *bool { return &c.AllowStaleData })},
	{name: "stop-timeout", value: "DURATION", def: "10s",
		help: "Time limit for a graceful shutdown.",
		set:  duration(func(c *Config) *time.Duration { return &c.StopTimeout })},
	{name: "fault-injection", isSwitch: true, absent: "not set: false",
		help: "FOR TESTS ONLY. Let anyone who can reach the admin listener inject faults into this node. All listeners must use " +
			"loopback addresses.",
		set: yesNo(func(c *Config) *bool { return &c.FaultInjection })},
}

func text(field func(*Config) *string) func(*Config, string) error {
	return func(c *Config, v string) error {
		*field(c) = v
		return nil
	}
}

// parsed sets a field to what a text says; or else the text is not what it should be.
func parsed[T any](field func(*Config) *T, parse func(string) (T, error), isNot string) func(*Config, string) error {
	return func(c *Config, v string) error {
		value, err := parse(v)
		if err != nil {
			return fmt.Errorf("%q is %s", v, isNot)
		}
		*field(c) = value
		return nil
	}
}

func duration(field func(*Config) *time.Duration) func(*Config, string) error {
	return parsed(field, durations.Parse, "not a duration such as 500ms or 2s")
}

func onOff(field func(*Config) *bool) func(*Config, string) error {
	return func(c *Config, v string) error {
		if v != "on" && v != "off" {
			return fmt.Errorf("%q is neither on nor off", v)
		}
		*field(c) = v == "on"
		return nil
	}
}

func number(field func(*Config) *int) func(*Config, string) error {
	return parsed(field, strconv.Atoi, "not an integer")
}

func size[T int | int64](field func(*Config) *T) func(*Config, string) error {
	return bytesOf(field, sizes.Parse[T])
}

func rate(field func(*Config) *int64) func(*Config, string) error {
	return bytesOf(field, sizes.ParseRate[int64])
}

func bytesOf[T int | int64](field func(*Config) *T, parse func(string) (T, error)) func(*Config, string) error {
	return func(c *Config, v string) error {
		n, err := parse(v)
		if err != nil {
			return err
		}
		*field(c) = n
		return nil
	}
}

// sizeOrWord takes a size, auto (0) or off (-1).
func sizeOrWord(field func(*Config) *int64) func(*Config, string) error {
	return func(c *Config, v string) error {
		switch v {
		case "auto":
			*field(c) = 0
			return nil
		case "off":
			*field(c) = -1
			return nil
		}
		if err := size(field)(c, v); err != nil || *field(c) == 0 {
			return fmt.Errorf("%q is not auto, off or a size such as 64MiB or 1GiB", v)
		}
		return nil
	}
}

// sizeOrAuto takes a size or auto (0).
func sizeOrAuto(field func(*Config) *int64) func(*Config, string) error {
	return func(c *Config, v string) error {
		if err := sizeOrWord(field)(c, v); err != nil || *field(c) < 0 {
			return fmt.Errorf("%q is neither auto nor a positive size such as 64MiB or 1GiB", v)
		}
		return nil
	}
}

func autoIfZero(size int64) any {
	if size == 0 {
		return "auto"
	}
	return size
}

// list takes comma-separated items.
func list(field func(*Config) *[]string) func(*Config, string) error {
	return func(c *Config, v string) error {
		var items []string
		for item := range strings.SplitSeq(v, ",") {
			if item = strings.TrimSpace(item); item != "" {
				items = append(items, item)
			}
		}
		*field(c) = items
		return nil
	}
}

// optionalListener takes an address, or off for none.
func optionalListener(field func(*Config) *string) func(*Config, string) error {
	return func(c *Config, v string) error {
		if v == "off" {
			v = ""
		}
		*field(c) = v
		return nil
	}
}

func yesNo(field func(*Config) *bool) func(*Config, string) error {
	return parsed(field, strconv.ParseBool, "neither true nor false")
}

// ParseLogLevel takes the names that --log-level takes, in any case.
func ParseLogLevel(name string) (level slog.Level, err error) {
	switch strings.ToLower(name) {
	case "debug", "info", "warn", "error":
		err = level.UnmarshalText([]byte(name))
		return level, err
	}
	return slog.LevelInfo, fmt.Errorf("%q is not debug, info, warn or error", name)
}

func setLogLevel(c *Config, v string) error {
	level, err := ParseLogLevel(v)
	c.LogLevel = level
	return err
}

func setLogFormat(c *Config, v string) error {
	c.LogFormat = strings.ToLower(v)
	return nil
}

// description is the help text, with notes on whether the nodes should agree and whether it is live.
func (s setting) description() string {
	text := s.help
	if s.shared {
		text += " Use the same value on all nodes."
	}
	if s.live != nil {
		text += " kvctl settings set overrides it without a restart."
	}
	return text
}

// defaultText is the default value, or describes what applies if the setting has none.
func (s setting) defaultText() string {
	if s.name == "name" {
		return "the host's name"
	}
	return cmp.Or(s.def, strings.TrimPrefix(s.absent, "not set: "))
}

// usage is the flag with the placeholder of its value.
func (s setting) usage() string { return strings.TrimSpace("--" + s.name + " " + s.value) }

const helpIntro = `kvnode runs one node of a Ringfort cluster.

Usage:
  kvnode [flags]                Run a node
  kvnode config check [flags]   Validate the configuration without starting a node
  kvnode config show [flags]    Print the value and the source of every setting
  kvnode dump [flags]           Print the keys of one replica of a stopped node

Every setting is available as a flag (--data-dir), an environment variable (RINGFORT_NODE_DATA_DIR)
and a key in the --config file (data-dir: DIR). Flags override environment variables, which override
the file. See docs/reference/configuration.md.

Flags:
  --config FILE
        YAML file whose keys are the names of the flags. Unknown keys are an error.
`

const helpEnd = `  --version
        Print the version.

SIGINT and SIGTERM stop the node. SIGHUP reloads the certificates and the log level.

Exit codes:
  0  clean shutdown
  1  any other error
  2  invalid flags or configuration
  3  the data directory or node ID is in use
  4  an address is in use
  5  wrong cluster, unknown data format or stale data directory
  6  disk failure
  7  disk stall
  8  exit requested by a test through --fault-injection
`

// WriteHelp prints the flags with their defaults.
func WriteHelp(w io.Writer) error {
	var b strings.Builder
	b.WriteString(helpIntro)
	for _, s := range settings {
		text := s.description()
		if !s.isSwitch {
			text += " Default: " + s.defaultText() + "."
		}
		fmt.Fprintf(&b, "  %s\n%s", s.usage(), wrap(text, "        "))
	}
	b.WriteString(helpEnd)
	_, err := io.WriteString(w, b.String())
	return err
}

// wrap breaks text into indented lines of at most 100 columns.
func wrap(text, indent string) string {
	const width = 100
	var b strings.Builder
	line := indent
	for word := range strings.FieldsSeq(text) {
		if line != indent && len(line)+len(word) > width {
			b.WriteString(strings.TrimSuffix(line, " ") + "\n")
			line = indent
		}
		line += word + " "
	}
	return b.String() + strings.TrimSuffix(line, " ") + "\n"
}
