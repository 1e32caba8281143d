package node

import (
	"cmp"
	"log/slog"
	"math"

	"github.com/ringfort/ringfort/node/peers/portmux"
)

const (
	// fewFiles is a limit of open files below which the node warns: a busy one has
	// thousands of connections, and up to a thousand tables open.
	fewFiles = 10_000
	// ownFiles is what the node keeps for itself under a usual limit: open tables, logs
	// and manifests, connections to other nodes, gossip, the admin listener.
	ownFiles = 2048

	maxClientConns = 16384
	maxPeerConns   = 1024
	// Connections that have said nothing yet: many clients may come at once, as after a restart.
	// Where files are few, they get fewUndecided until usualClientConns are served.
	maxUndecided     = 8192
	fewUndecided     = 256
	usualClientConns = 4096
)

const (
	// memoryPerConn keeps connections, of about 100 KiB each, within a fifth of the memory.
	memoryPerConn = 512 << 10
	// fewStreams are allowed however little memory there is.
	fewStreams = 1024
)

// affordableConns is how many client connections suit this much memory; 0 is no limit.
func affordableConns(memory uint64) int {
	if memory == 0 {
		return maxClientConns
	}
	return int(min(maxClientConns, memory/memoryPerConn))
}

// ownLimit is how many files the node keeps for itself under a limit: half of a low one.
func ownLimit(files uint64) uint64 {
	if files == 0 {
		return ownFiles
	}
	return min(ownFiles, files/2)
}

// maxOpenTables covers several TiB of data.
const maxOpenTables = 32768

// openTables is how many tables the store may keep open: half of the node's own files, and those that
// connections cannot use.
func openTables(files uint64) int {
	unused := files - min(files, ownFiles+maxClientConns+maxPeerConns+maxUndecided)
	return int(min(maxOpenTables, ownLimit(files)/2+unused))
}

// connectionLimits divides what the process may have open: a client that leaks
// connections must not take the descriptors that the databases need, or it would end
// one node after the other. 0 is no limit.
func connectionLimits(files uint64) portmux.Limits {
	l := portmux.Limits{MaxClients: maxClientConns, MaxPeers: maxPeerConns, MaxUnidentified: maxUndecided}
	if files == 0 {
		return l
	}
	rest := min(files-ownLimit(files), math.MaxInt32)
	l.MaxPeers = int(min(maxPeerConns, rest/4))
	spare := max(int(rest)-l.MaxPeers-usualClientConns, fewUndecided)
	l.MaxUnidentified = min(maxUndecided, int(rest/4), spare)
	l.MaxClients = int(min(maxClientConns, rest-uint64(l.MaxPeers+l.MaxUnidentified)))
	return l
}

// warnOfFewFiles warns at the start of a limit that would otherwise show under load.
func warnOfFewFiles(logger *slog.Logger, files uint64) {
	if files > 0 && files < fewFiles {
		logger.Warn("the open file limit is low; raise it with LimitNOFILE in systemd or with ulimit -Hn",
			"limit", files, "wanted", fewFiles, "client_connections", connectionLimits(files).MaxClients)
	}
}

// connectionBudget returns the limits of the gRPC port, and the limit of the other ports together. If
// any of those is enabled, they get half of the connections that files and memory allow for clients.
func (n *Node) connectionBudget() (grpc portmux.Limits, others int) {
	grpc = connectionLimits(n.deps.OpenFiles)
	grpc.MaxClients = min(grpc.MaxClients, max(usualClientConns, affordableConns(n.deps.Memory)))
	if cmp.Or(n.cfg.HTTPListen, n.cfg.RedisListen, n.cfg.RedisClusterListen, n.cfg.RedisSentinelListen, n.cfg.EtcdListen) != "" {
		others = grpc.MaxClients / 2
		grpc.MaxClients -= others
	}
	return grpc, others
}
