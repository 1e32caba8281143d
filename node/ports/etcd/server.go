package etcd

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"github.com/ringfort/ringfort/internal/hostnames"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/kvserver/grpcmem"
	"github.com/ringfort/ringfort/node/data/namespaces"
	"github.com/ringfort/ringfort/node/data/namespaces/leasetimers"
	"github.com/ringfort/ringfort/node/ports/etcd/concurrency"
	"github.com/ringfort/ringfort/node/ports/etcd/gateway"
	"github.com/ringfort/ringfort/node/ports/etcd/kv"
	"github.com/ringfort/ringfort/node/ports/etcd/lease"
	"github.com/ringfort/ringfort/node/ports/etcd/members"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
	"github.com/ringfort/ringfort/node/ports/etcd/watch"
	"github.com/ringfort/ringfort/node/ports/httpapi"
	"github.com/ringfort/ringfort/node/ports/wrongport"
	"github.com/ringfort/ringfort/node/status/serving"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// maxMessageBytes is etcd's: its limit for a request, and room for gRPC.
	maxMessageBytes  = kv.MaxRequestBytes + 512<<10
	maxStreams       = 4096 // of one connection
	maxHeaderBytes   = 16 << 10
	streamWindow     = 1 << 20
	connWindow       = 4 << 20
	handshakeTimeout = 10 * time.Second
	// httpTimeout is how long an HTTP request may take to arrive, or its response to leave. The gateway sets its own.
	httpTimeout = 10 * time.Second
	// httpIdleTimeout is long, because clients such as Patroni count a closed connection as a failed node.
	httpIdleTimeout = 10 * time.Minute
)

// Options configure a Server.
type Options struct {
	Listener   net.Listener // the server closes it
	TLS        *tls.Config  // nil serves without TLS
	Hosts      []string     // names accepted in the Host header without TLS, beside IP addresses and localhost
	Signpost   wrongport.Signpost
	Executor   *executor.Executor
	Namespaces *namespaces.Client
	Leases     *leasetimers.Client
	Gate       *access.Gate
	Guard      session.Guard
	Identifies bool // all clients must have a certificate or a token
	// Charging extends credentials so that gRPC's buffers count as client memory.
	Charging  func(credentials.TransportCredentials) credentials.TransportCredentials
	Self      shardmap.NodeID
	ClusterID func() string
	Cluster   members.Cluster
	Verdict   func() serving.Verdict
	Logger    *slog.Logger
}

// Server serves etcd's protocol on one listener.
type Server struct {
	o                  Options
	grpc               *grpc.Server
	http               *http.Server
	grpcSide, httpSide *side
	gateway            *gateway.Gateway
	health             *health.Server
	members            *members.Server
	watches            *watch.Server

	stopping context.Context // ends when Shutdown begins
	stop     context.CancelFunc
	running  sync.WaitGroup

	mu         sync.Mutex
	supervised map[*supervised]struct{}
}

// Start serves until Shutdown.
func Start(o Options) *Server {
	o.TLS = withProtocols(o.TLS)
	s := &Server{
		o: o, grpcSide: newSide(o.Listener.Addr()), httpSide: newSide(o.Listener.Addr()), health: health.NewServer(),
		members: members.New(o.Cluster, o.Executor.Map, o.TLS != nil), supervised: make(map[*supervised]struct{}),
	}
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.gateway = gateway.New(gateway.Options{
		Unary: s.unary, Stream: s.stream, MaxMessageBytes: maxMessageBytes, MaxItems: maxTxnItems, Memory: o.Executor.Memory(),
	})
	s.grpc = s.newGRPCServer()
	s.http = s.newHTTPServer()
	s.registerServices()
	s.updateHealth()
	// Both servers fail only once their listeners are closed.
	s.running.Go(func() { _ = s.grpc.Serve(s.grpcSide) })
	s.running.Go(func() { _ = s.http.Serve(s.httpSide) })
	s.running.Go(s.accept)
	s.running.Go(s.runSupervisor)
	return s
}

func (s *Server) registerServices() {
	healthv1.RegisterHealthServer(s.grpc, s.health)
	pb.RegisterAuthServer(s, authService{port: s})
	pb.RegisterClusterServer(s, s.members)
	pb.RegisterMaintenanceServer(s, s.members)
	pb.RegisterKVServer(s, kv.Server{})
	leases := lease.Server{Timers: s.o.Leases}
	pb.RegisterLeaseServer(s, leases)
	s.watches = watch.New(s.o.Executor)
	pb.RegisterWatchServer(s, s.watches)
	concurrency.Register(s, leases, s.watches)
}

// RegisterService implements grpc.ServiceRegistrar, for gRPC and the gateway. It is for Start alone.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, service any) {
	grpcmem.Registrar(s.grpc).RegisterService(desc, service)
	s.gateway.RegisterService(desc, service)
}

func (s *Server) newGRPCServer() *grpc.Server {
	return grpc.NewServer(
		grpc.Creds(s.o.Charging(newConnCredentials())), grpc.ForceServerCodecV2(boundedCodec{grpcmem.Codec()}),
		grpc.UnaryInterceptor(s.unary), grpc.StreamInterceptor(s.stream), grpc.UnknownServiceHandler(s.unknown),
		grpc.MaxRecvMsgSize(maxMessageBytes), grpc.MaxConcurrentStreams(maxStreams), grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connWindow), grpc.NumStreamWorkers(streamWorkers),
		grpc.ConnectionTimeout(handshakeTimeout), grpc.WaitForHandlers(true),
		// Some clients answer pings only in their event loop, and etcd admits one of theirs every 5 seconds.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 30 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	)
}

// streamWorkers keep their grown stacks from call to call. A call that finds none free gets a new goroutine.
const streamWorkers = 256

func (s *Server) newHTTPServer() *http.Server {
	mux := http.NewServeMux()
	s.handleProbes(mux)
	mux.HandleFunc("/v3/", s.serveGateway)
	mux.HandleFunc("/v3beta/", s.serveGateway)
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, s.o.Signpost.Line(portName, wrongport.HTTP), http.StatusNotFound)
	})
	return &http.Server{
		Handler: httpapi.KeepPagesOut(mux, hostnames.New(s.o.Hosts), s.o.TLS != nil), ConnContext: withConn, ConnState: s.track,
		MaxHeaderBytes: maxHeaderBytes, ReadTimeout: httpTimeout, WriteTimeout: 2 * httpTimeout, IdleTimeout: httpIdleTimeout,
		ErrorLog: slog.NewLogLogger(s.o.Logger.Handler(), slog.LevelDebug),
	}
}

// serveGateway counts the handler, since a connection is no longer tracked once it has become a WebSocket.
func (s *Server) serveGateway(w http.ResponseWriter, r *http.Request) {
	s.running.Add(1)
	defer s.running.Done()
	s.gateway.ServeHTTP(w, r)
}

// track lets Shutdown wait for the handlers of HTTP connections, which http.Server.Close does not do.
func (s *Server) track(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.running.Add(1)
	case http.StateClosed, http.StateHijacked:
		s.running.Done()
	}
}

// Shutdown ends the streams, so that their clients move to another node, and lets other calls finish until
// ctx ends. Then it cuts their connections. It returns when no handler runs.
func (s *Server) Shutdown(ctx context.Context) error {
	_ = s.o.Listener.Close() // nothing depends on it
	s.health.Shutdown()
	s.stop()
	s.watches.Stop()
	defer s.watches.Wait()
	ctx, cancel := context.WithTimeout(ctx, executor.Timeout+time.Second) // a client that reads nothing must not take all of ctx
	defer cancel()
	drained := make(chan struct{})
	s.running.Go(func() {
		defer close(drained)
		s.grpc.GracefulStop()
	})
	_ = s.http.Shutdown(ctx) // what remains is cut
	select {
	case <-drained:
	case <-ctx.Done():
	}
	_ = s.http.Close()
	s.grpc.Stop()
	s.running.Wait()
	return nil
}
