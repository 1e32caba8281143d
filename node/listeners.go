package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/kvserver/grpcmem"
	"github.com/ringfort/ringfort/node/portmux"
	"github.com/ringfort/ringfort/node/recovery"
	"github.com/ringfort/ringfort/node/security"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// This file has the gRPC port: its servers, its certificates and its bounds.

// Bounds of the listener.
const (
	maxStreamsPerConn = 4096 // calls and streams open on one connection
	maxHeaderBytes    = 16 << 10
	handshakeTimeout  = 10 * time.Second
)

// servers are the gRPC servers behind one listener.
type servers struct {
	mux     *portmux.Mux
	clients *grpc.Server
	peers   *grpc.Server
	refused *grpc.Server // tells those why who are not served
	health  *health.Server
	serving sync.WaitGroup
}

// serverOptions are those of all servers; maxMessage bounds what is buffered of
// one message.
func serverOptions(maxMessage int) []grpc.ServerOption {
	return append(transport.ServerOptions(),
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxConcurrentStreams(maxStreamsPerConn),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.ConnectionTimeout(handshakeTimeout),
		// Stop returns only when no handler runs any more: they use what is closed
		// next.
		grpc.WaitForHandlers(true),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, answer grpc.UnaryHandler) (any, error) {
			resp, err := answer(ctx, req)
			return resp, wire.StatusFromError(err)
		}),
		grpc.ChainStreamInterceptor(func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
			return wire.StatusFromError(serve(service, stream))
		}),
	)
}

// openServers begins to answer on the listener.
func (n *Node) openServers(l net.Listener) {
	warnOfFewFiles(n.log, n.deps.OpenFiles)
	limits, _ := n.connectionBudget()
	limits.MaxClients += limits.MaxUnidentified / 4 // for those on their way to n.limits, which enforces the budget
	clientGate, peerGate := n.gateOptions(n.kv.ClientCredentials(clientCredentials{gateCredentials, n.limits})), n.gateOptions(n.kv.PeerCredentials(gateCredentials))
	s := &servers{
		mux:     portmux.Start(l, limits, n.security.Secure(), n.log),
		clients: grpc.NewServer(slices.Concat(serverOptions(n.kv.Limits().MaxFrameBytes), clientGate, n.kv.ServerOptions())...),
		peers:   grpc.NewServer(slices.Concat(n.kv.ServerOptions(), serverOptions(transport.MaxEnvelopeBytes), peerGate)...),
		refused: grpc.NewServer(append(serverOptions(maxRefusedBytes), n.refusingOptions()...)...),
		health:  health.NewServer(),
	}
	maintenance := newMaintenance(n)
	for _, server := range []*grpc.Server{s.clients, s.peers} {
		n.kv.Register(server) // peers scan and watch for their HTTP and Redis clients
		adminv1.RegisterSettingsServer(grpcmem.Registrar(server), settingsService(n))
		adminv1.RegisterHistoryServer(grpcmem.Registrar(server), purgeService(n))
		adminv1.RegisterClientsServer(grpcmem.Registrar(server), clientsService{n: n})
		adminv1.RegisterMaintenanceServer(grpcmem.Registrar(server), maintenance)
		adminv1.RegisterSetAsideServer(grpcmem.Registrar(server), recovery.SetAsideService{Archive: n.store.Load().Archive(), Now: n.now})
		kvv1.RegisterEphemeralServer(grpcmem.Registrar(server), n.keepAliveService())
		adminv1.RegisterBackupsServer(grpcmem.Registrar(server), n.backups.AdminService())
		adminv1.RegisterAdminServer(grpcmem.Registrar(server), adminService{n: n})
		healthv1.RegisterHealthServer(server, s.health)
	}
	healthv1.RegisterHealthServer(s.refused, s.health) // load balancers have no certificate
	peerv1.RegisterPeerServer(s.peers, peerService{n: n})
	peerv1.RegisterSnapshotsServer(s.peers, n.network.SnapshotService())
	peerv1.RegisterHistoryServer(s.peers, n.store.Load().Backfill().Service())
	peerv1.RegisterBackupJobsServer(s.peers, n.backups.PeerService())
	peerv1.RegisterBlockingServer(s.peers, n.ports.queues)
	peerv1.RegisterAdvisoryLocksServer(s.peers, n.ports.locks)
	if n.ports.broker != nil {
		peerv1.RegisterPubSubServer(s.peers, n.ports.broker)
	}
	s.health.SetServingStatus("", healthv1.HealthCheckResponse_SERVING)
	s.health.SetServingStatus(kvv1.KV_ServiceDesc.ServiceName, healthv1.HealthCheckResponse_NOT_SERVING)
	n.servers = s
	for server, side := range map[*grpc.Server]net.Listener{s.clients: s.mux.Clients(), s.peers: s.mux.Peers(), s.refused: s.mux.Refused()} {
		s.serving.Go(func() {
			if err := server.Serve(side); err != nil && !errors.Is(err, grpc.ErrServerStopped) && !n.stopping.Load() {
				n.fail(errStart("serve gRPC", err))
			}
		})
	}
}

// setServing tells load balancers that data is served here.
func (n *Node) setServing() {
	if !n.stopping.Load() {
		n.servers.health.SetServingStatus(kvv1.KV_ServiceDesc.ServiceName, healthv1.HealthCheckResponse_SERVING)
	}
}

// newGuard reads the certificates that the configuration names; nil without TLS.
func newGuard(cfg *config.Config, deps *Deps, tokens func() bool) (*security.Guard, error) {
	if !cfg.TLS() {
		return nil, nil
	}
	refused := func(set *certs.Set) error { return cfg.Refused(set, time.UnixMicro(int64(deps.Clock.WallMicros()))) }
	guard, err := security.New(security.Options{
		Load: cfg.Certificates, Refused: refused, Identities: cfg.Certs != "", Optional: cfg.CertsOptional, Tokens: tokens, Logger: deps.Logger,
	})
	if err != nil {
		return nil, err
	}
	if cfg.CertsOptional {
		deps.Logger.Warn("--certs-optional accepts connections without a certificate; restart the node without it once all nodes and clients have certificates")
	}
	if key := cfg.ExposedKey(); key != "" {
		deps.Logger.Warn("the node's private key is readable by all users of this machine; run chmod 600 "+key, "file", key)
	}
	// Not fatal: the clock may be wrong for a while after the machine has started, and
	// ending here would cost the cluster more than the certificate does.
	if err := refused(guard.Set()); err != nil {
		deps.Logger.Warn("other nodes and clients will reject this node's certificate; replace it", "reason", err)
	}
	return guard, nil
}

func errStart(what string, err error) error { return fmt.Errorf("start: %s: %w", what, err) }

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
