package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/control"
	"github.com/ringfort/ringfort/node/data/kvserver/grpcmem"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/peers/portmux"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// Bounds of the listener.
const (
	maxStreamsPerConn = 4096 // calls and streams open on one connection
	maxHeaderBytes    = 16 << 10
	maxRefusedBytes   = 64 << 10 // of a message from a refused caller: none is read
	handshakeTimeout  = 10 * time.Second
)

// clientPings are more patient than those between nodes, because some clients answer only in their event loop.
// The timeout is the time for which a client may read nothing of a scan or watch.
var clientPings = keepalive.ServerParameters{Time: 10 * time.Second, Timeout: 30 * time.Second}

// servers are the gRPC servers behind one listener.
type servers struct {
	mux     *portmux.Mux
	clients *grpc.Server
	peers   *grpc.Server
	refused *grpc.Server // tells those why who are not served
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

// openMux begins to sort the connections of the listener into those of clients and of peers.
func (n *Node) openMux(l net.Listener) *portmux.Mux {
	warnOfFewFiles(n.log, n.deps.OpenFiles)
	limits, _ := n.connectionBudget()
	limits.MaxClients += limits.MaxUnidentified / 4 // for those on their way to the guard, which enforces the budget
	return portmux.Start(l, limits, n.security.Secure(), n.log)
}

// openServers begins to answer gRPC calls. Each passes the guard before it reaches its handler.
func (n *Node) openServers(handlers *services, mux *portmux.Mux) *servers {
	clientGate := n.guard.ServerOptions(n.kv.ClientCredentials(n.guard.ClientCredentials()))
	clientGate = append(clientGate, grpc.ChainUnaryInterceptor(handlers.restoreSteps.CheckFence))
	clientOptions := append(serverOptions(n.kv.Limits().MaxFrameBytes), grpc.KeepaliveParams(clientPings), n.ports.Signpost().DirectEtcdCalls())
	peerGate := n.guard.ServerOptions(n.kv.PeerCredentials(auth.PeerCredentials()))
	s := &servers{
		mux:     mux,
		clients: grpc.NewServer(slices.Concat(clientOptions, clientGate, n.kv.ServerOptions())...),
		peers:   grpc.NewServer(slices.Concat(n.kv.ServerOptions(), serverOptions(transport.MaxEnvelopeBytes), peerGate)...),
		refused: grpc.NewServer(append(slices.Concat(serverOptions(maxRefusedBytes), n.guard.RefusingOptions()), n.ports.Signpost().DirectEtcdCalls())...),
	}
	n.health = health.NewServer()
	for _, server := range []*grpc.Server{s.clients, s.peers} {
		n.kv.Register(server) // peers scan and watch for their HTTP and Redis clients
		handlers.register(grpcmem.Registrar(server))
		healthv1.RegisterHealthServer(server, n.health)
	}
	kvv1.RegisterKeyspaceServer(grpcmem.Registrar(s.clients), n.ports.Keyspace())
	auth.RegisterReflection(s.clients)
	healthv1.RegisterHealthServer(s.refused, n.health) // load balancers have no certificate
	peerv1.RegisterPeerServer(s.peers, &handlers.peer)
	peerv1.RegisterSnapshotsServer(s.peers, n.network.SnapshotService())
	peerv1.RegisterHeadroomServer(s.peers, n.network.HeadroomService())
	peerv1.RegisterHistoryServer(s.peers, n.Store().Keeper().Backfill().Service())
	peerv1.RegisterBackupJobsServer(s.peers, n.backups.PeerService())
	peerv1.RegisterBackupTasksServer(s.peers, n.backups.TaskService())
	peerv1.RegisterDeleteJobsServer(s.peers, handlers.deleter)
	peerv1.RegisterQuotaUsageServer(s.peers, handlers.quotas)
	peerv1.RegisterStandbyServer(s.peers, handlers.standby.PeerService())
	peerv1.RegisterLinksServer(s.peers, peers.EchoService{})
	peerv1.RegisterSlowNodesServer(s.peers, control.SlowNodeService{Board: &n.slowNodes})
	peerv1.RegisterRangeChecksServer(s.peers, n.kv.RangeChecks().PeerService())
	n.ports.RegisterPeerServices(s.peers)
	n.health.SetServingStatus("", healthv1.HealthCheckResponse_SERVING)
	n.setHealth(false)
	for server, side := range map[*grpc.Server]net.Listener{s.clients: s.mux.Clients(), s.peers: s.mux.Peers(), s.refused: s.mux.Refused()} {
		s.serving.Go(func() {
			if err := server.Serve(side); err != nil && !errors.Is(err, grpc.ErrServerStopped) && n.agent.Phase() != membership.PhaseStopping {
				n.fail(fmt.Errorf("start: serve gRPC: %w", err))
			}
		})
	}
	return s
}

// closePeerSide closes all that is left once the server for clients has stopped.
func (s *servers) closePeerSide(context.Context) error {
	s.peers.Stop()
	s.refused.Stop()
	defer s.serving.Wait()
	return s.mux.Close()
}
