package client

import (
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
)

// DefaultTimeout is the default timeout for calls whose context has no deadline; see
// [WithTimeout].
const DefaultTimeout = 10 * time.Second

// DefaultUnreachableTimeout is the default time that a call waits while no node is
// reachable; see [WithUnreachableTimeout]. A leader election or a node restart normally
// takes less time.
const DefaultUnreachableTimeout = 5 * time.Second

// Clock is the time source from which a client estimates shard time and the age of cache
// entries. Timers and context deadlines always use package time.
type Clock interface {
	// WallMicros returns the wall-clock time in microseconds since the Unix epoch.
	WallMicros() uint64
	// Mono returns the time on a monotonic clock with an arbitrary origin.
	Mono() time.Duration
	// Boot is like Mono but keeps running while the machine is suspended. The client uses
	// it to measure the age of cache entries.
	Boot() time.Duration
}

// Option configures a [Client]. Pass options to [Open].
type Option func(*config)

type config struct {
	timeout            time.Duration
	unreachableTimeout time.Duration
	block              bool
	clusterID          string
	logger             *slog.Logger
	clock              Clock
	random             io.Reader
	credentials        credentials.TransportCredentials
	dialer             func(ctx context.Context, address string) (net.Conn, error)
	dialOptions        []grpc.DialOption
	accessToken        string
	cacheBytes         int64
	cacheMaxAge        time.Duration
	leases             bool
	leasePrefixes      []string
	tracer             Tracer // nil: none
	restoreFence       uint64 // see clienthooks.WithRestoreFence

	ownWatchStreams bool // for tests: watches begin with KV.Watch, as if they had overflowed
}

func newConfig(opts []Option) (config, error) {
	cfg := config{
		timeout:            DefaultTimeout,
		unreachableTimeout: DefaultUnreachableTimeout,
		cacheMaxAge:        DefaultCacheMaxAge,
		logger:             slog.New(slog.DiscardHandler),
		clock:              clock.NewSystem(),
		random:             rand.Reader,
		credentials:        insecure.NewCredentials(),
	}
	for _, opt := range opts {
		opt(&cfg)
	}
	if cfg.timeout <= 0 {
		return cfg, invalid("open", "", "the timeout must be positive, not %v", cfg.timeout)
	}
	if cfg.unreachableTimeout <= 0 {
		return cfg, invalid("open", "", "the timeout for unreachable nodes must be positive, not %v", cfg.unreachableTimeout)
	}
	if cfg.cacheBytes < 0 {
		return cfg, invalid("open", "", "the cache size must not be negative, got %d bytes", cfg.cacheBytes)
	}
	if cfg.cacheMaxAge <= 0 {
		return cfg, invalid("open", "", "the maximum age of cache entries must be positive, not %v", cfg.cacheMaxAge)
	}
	if !cfg.leases {
		return cfg, nil
	}
	if cfg.cacheBytes == 0 {
		return cfg, invalid("open", "", "WithLeases needs a cache: add WithCache")
	}
	if err := wire.CheckLeasePrefixes(cfg.leasePrefixes); err != nil {
		return cfg, invalid("open", "", "%v", err)
	}
	return cfg, nil
}

// WithTimeout sets the timeout for calls whose context has no deadline. The default is
// [DefaultTimeout].
func WithTimeout(d time.Duration) Option { return func(c *config) { c.timeout = d } }

// WithUnreachableTimeout limits how long a call, a scan or a blocking Open waits while the
// client cannot connect to any known node. The call then fails with [ErrUnavailable], and
// the error lists the nodes and why each connection failed. The default is
// [DefaultUnreachableTimeout]. A call whose own deadline comes first fails with
// [ErrTimeout].
//
// The limit does not apply while any node is connected or still connecting. It also does
// not apply to a write that may already have been applied, because only a node can report
// the outcome. Such calls wait for their full timeout.
func WithUnreachableTimeout(d time.Duration) Option {
	return func(c *config) { c.unreachableTimeout = d }
}

// WithBlock makes [Open] wait until one endpoint has responded. Open fails when its
// context's deadline passes (or the client's timeout, if it has none), or when all
// endpoints have been unreachable for [WithUnreachableTimeout]. Without this option, Open
// does not connect.
func WithBlock() Option { return func(c *config) { c.block = true } }

// WithClusterID restricts the client to the cluster with the given ID. The client ignores
// nodes of other clusters, and calls fail with [ErrWrongCluster] if it finds only such
// nodes.
//
// By default the client adopts the cluster that all endpoints belong to and keeps it for
// its lifetime. If the endpoints belong to different clusters, every call fails with
// ErrWrongCluster, and the error lists the cluster of each endpoint. No request is sent
// before the conflict is detected, unless the conflicting endpoint only began to respond
// later.
func WithClusterID(id string) Option { return func(c *config) { c.clusterID = id } }

// WithLogger makes the client log connection events to l. Keys and values are never logged.
// By default the client logs nothing.
func WithLogger(l *slog.Logger) Option { return func(c *config) { c.logger = l } }

// WithClock replaces the system clocks.
func WithClock(k Clock) Option { return func(c *config) { c.clock = k } }

// WithRand replaces crypto/rand as the source of client IDs and jitter. [Open] reads 32
// bytes from r, and the client does not use r afterwards.
func WithRand(r io.Reader) Option { return func(c *config) { c.random = r } }

// WithTransportCredentials enables TLS or another form of transport security. For mutual
// TLS with certificates from "kvctl cert", pass the result of [LoadCertificates]. The
// default is plaintext, which is intended only for nodes that listen on loopback.
func WithTransportCredentials(t credentials.TransportCredentials) Option {
	return func(c *config) { c.credentials = t }
}

// WithAccessToken authenticates the client with a token from "kvctl user token", for users
// that have no client certificate. The client sends the token only over TLS or to the local
// machine. Load it from a file or an environment variable instead of embedding it in the
// application.
func WithAccessToken(token string) Option { return func(c *config) { c.accessToken = token } }

// WithDialer replaces the function that opens connections, for example to use a proxy or an
// in-memory network. The address is the endpoint as it appears in the target or the shard
// map.
func WithDialer(dial func(ctx context.Context, address string) (net.Conn, error)) Option {
	return func(c *config) { c.dialer = dial }
}

// WithCache enables a cache of the given size for the results of Get and GetMany. The
// default, 0, disables it. Keys that are read repeatedly are kept in preference to those read
// once. The cache does not weaken any consistency level; see the package documentation and
// [WithLeases].
func WithCache(bytes int64) Option { return func(c *config) { c.cacheBytes = bytes } }

// DefaultCacheMaxAge is the default of [WithCacheMaxAge].
const DefaultCacheMaxAge = 10 * time.Second

// WithCacheMaxAge limits how long the cache serves an entry to [InSession], [AtLeast] and [Any] reads
// before it asks a node again. It applies neither to leased entries nor to reads with [BoundedStale].
func WithCacheMaxAge(d time.Duration) Option { return func(c *config) { c.cacheMaxAge = d } }

// WithDialOptions adds gRPC dial options, which are applied after the client's own.
//
// Calls share streams, so an interceptor does not see the context of each. A scan gets a stream of its
// own, with its context, if that has outgoing gRPC metadata.
func WithDialOptions(opts ...grpc.DialOption) Option {
	return func(c *config) { c.dialOptions = append(c.dialOptions, opts...) }
}
