package kvtest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/test/bufconn"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// These are the server's size limits, which equal the defaults of a node.
const (
	MaxKeyBytes   = 4096    // maximum size of a key
	MaxValueBytes = 1 << 20 // maximum size of a value
	MaxFrameBytes = 4 << 20 // maximum size of one message from a client
)

// mostShards bounds WithShards; real nodes have fewer.
const mostShards = 1024

// These are the defaults for [WithShards] and [WithWatchHistory].
const (
	DefaultShards  = 3
	DefaultHistory = 10_000
)

const (
	address  = "kvtest:7400"
	nodeID   = "00000000000000000000000000000000000074e5"
	pipeSize = 1 << 20 // of the connection between a client and the server

	// watchBytes bounds what a shard remembers for watches, as a node does by default.
	watchBytes = 4 << 20
)

// Server is an in-memory, single-node cluster. It is safe for concurrent use.
type Server struct {
	kvv1.UnimplementedKVServer
	t       testing.TB
	cfg     config
	clock   shardClock
	cluster string
	shards  []*shard // by arc
	mapped  *shardmap.Map
	node    *kvserver.Server // serves the calls, as on a node
	faults  faults
	links   sync.Map // of *link, by *client.Client

	watchBytes atomic.Int64 // constant

	listener *bufconn.Listener
	grpc     *grpc.Server
	closing  chan struct{}  // closed when the calls are to end
	running  sync.WaitGroup // operations that get a fault, gRPC, and the recovery of transactions
	stop     chan struct{}  // closed when the calls have ended
	loops    sync.WaitGroup // of the shards

	stopRecovery context.CancelFunc
}

type config struct {
	shards   int
	history  int
	virtual  bool
	previous state.PreviousPrefixes

	failpoints *failpoint.Set // for the tests of this package
}

// Option configures a Server.
type Option func(*config)

// WithShards sets the number of shards, from 1 to 1024. The default is [DefaultShards].
// Each shard has its own versions, and a scan or watch that spans many slots queries all
// shards.
func WithShards(n int) Option { return func(c *config) { c.shards = n } }

// WithWatchHistory makes each shard retain the changes of its latest n versions for
// watches, up to 4 MiB. n must be at least 1, and the default is [DefaultHistory]. A watch
// from an older position gets [client.ErrCompacted] or, with [client.WithResync], a Reset.
func WithWatchHistory(n int) Option { return func(c *config) { c.history = n } }

// WithPreviousValues records previous values under the key prefixes, like the cluster setting
// previous-values. The prefix "*" stands for all keys. See [client.WithPreviousValues].
func WithPreviousValues(prefixes ...string) Option {
	return func(c *config) { c.previous = append(c.previous, prefixes...) }
}

// WithVirtualTime makes shard time move only when the test calls [Server.Advance]. It
// starts at 2000-01-01 00:00:00 UTC, like the clock of a [testing/synctest] bubble. Virtual
// time governs TTLs, the lifetime of request IDs and the age of cache entries. Timeouts,
// retry backoff and [Server.Delay] still use package time.
func WithVirtualTime() Option { return func(c *config) { c.virtual = true } }

// servers numbers the clusters of a process, so that a token of one is not taken for
// another's.
var servers atomic.Uint64

// NewServer starts a server. When the test ends, the server is closed and its goroutines
// are awaited. A server created in a [testing/synctest] bubble belongs to that bubble.
func NewServer(t testing.TB, opts ...Option) *Server {
	t.Helper()
	cfg := config{shards: DefaultShards, history: DefaultHistory}
	for _, opt := range opts {
		opt(&cfg)
	}
	if cfg.shards < 1 || cfg.shards > mostShards || cfg.history < 1 {
		t.Fatalf("kvtest: WithShards must be 1 to %d and WithWatchHistory at least 1, got %d and %d", mostShards, cfg.shards, cfg.history)
	}
	if err := cfg.previous.Validate(); err != nil {
		t.Fatalf("kvtest: WithPreviousValues: %v", err)
	}
	s := &Server{
		t: t, cfg: cfg, clock: realClock{time.Now()}, cluster: fmt.Sprintf("kvtest-%d", servers.Add(1)),
		listener: bufconn.Listen(pipeSize), closing: make(chan struct{}), stop: make(chan struct{}),
	}
	s.watchBytes.Store(watchBytes)
	if cfg.virtual {
		s.clock = new(virtualClock)
	}
	if err := s.place(); err != nil {
		t.Fatalf("kvtest: %v", err)
	}
	if err := s.start(); err != nil {
		t.Fatalf("kvtest: %v", err)
	}
	t.Cleanup(s.close)
	return s
}

// place makes the shards and the map that names them.
func (s *Server) place() (err error) {
	spec := shardmap.MapSpec{
		Epoch: 1, ClusterID: s.cluster, ReplicationFactor: 1, Level: shardmap.NewestLevel,
		Nodes: []shardmap.Node{{ID: nodeID, Name: "kvtest", Address: address}},
	}
	for i, arc := range shardmap.Arcs(s.cfg.shards) {
		id := shardmap.SystemShard + 1 + shardmap.ShardID(i)
		record := shardmap.Record{
			Shard: id, Arc: arc, ArcEpoch: 1, MemberEpoch: 1,
			Replicas: []shardmap.Replica{{ID: shardmap.ReplicaID(id), Node: nodeID, Role: shardmap.Voter}},
		}
		sh, err := newShard(s, record)
		if err != nil {
			return err
		}
		s.shards, spec.Records = append(s.shards, sh), append(spec.Records, record)
	}
	s.mapped, err = shardmap.NewMap(spec)
	return err
}

func (s *Server) start() (err error) {
	s.node, err = kvserver.New(kvserver.Options{
		ClusterID: func() string { return s.cluster }, Self: nodeID, Shards: table{s}, NodeView: s.nodeView, Clock: s.clock,
		Failpoints: s.cfg.failpoints, CurrentReplicas: s.currentReplicas,
		Limits: kvserver.Limits{MaxKeyBytes: MaxKeyBytes, MaxValueBytes: MaxValueBytes, MaxFrameBytes: MaxFrameBytes},
	})
	if err != nil {
		return err
	}
	s.grpc = grpc.NewServer(append(s.node.DatabaseOptions(),
		grpc.MaxRecvMsgSize(MaxFrameBytes), grpc.WaitForHandlers(true),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	)...)
	kvv1.RegisterKVServer(s.grpc, s)
	kvv1.RegisterRangesServer(s.grpc, rangesService{server: s})
	kvv1.RegisterSnapshotsServer(s.grpc, s.node.Snapshots())
	kvv1.RegisterChecksServer(s.grpc, s.node.Checks())
	kvv1.RegisterWatchesServer(s.grpc, watchesService{server: s})
	s.serveEphemeral()
	s.running.Go(func() { _ = s.grpc.Serve(s.listener) }) // ends by Stop, or the listener's end
	for _, sh := range s.shards {
		sh.locks = s.node.LockMonitor().NewTable(func() bool { return true })
		s.loops.Go(sh.run)
	}
	recovery, stop := context.WithCancel(context.Background())
	s.stopRecovery = stop
	s.running.Go(func() { s.node.Coordinator().Recover(recovery) })
	return nil
}

// close ends the calls, then what serves them, then the shards.
func (s *Server) close() {
	close(s.closing)
	s.grpc.Stop()
	_ = s.node.Close(context.Background()) // waits for as long as it takes
	s.stopRecovery()
	s.running.Wait()
	close(s.stop)
	s.loops.Wait()
	_ = s.listener.Close() // of memory: there is nothing to fail
}

// table is what the node's server knows of the shards.
type table struct{ *Server }

// Map implements kvserver.Shards.
func (t table) Map() *shardmap.Map { return t.mapped }

// Group implements kvserver.Shards.
func (t table) Group(id shardmap.ShardID) (kvserver.Group, bool) {
	if i := int(id) - int(shardmap.SystemShard) - 1; i >= 0 && i < len(t.shards) {
		return t.shards[i], true
	}
	return nil, false
}

// LocalFor implements kvserver.Shards.
func (t table) LocalFor(slot shardmap.Slot) (kvserver.Group, bool) {
	record, _ := t.mapped.Lookup(slot)
	return t.Group(record.Shard)
}

// SplitOff implements kvserver.Shards. Nothing is split here.
func (t table) SplitOff(shardmap.Slot) (shardmap.Record, bool) { return shardmap.Record{}, false }

func (s *Server) virtual() bool { return s.cfg.virtual }

// Client opens a client that is connected to the server and is closed automatically when
// the test ends. opts are applied after the server's own options, so they can override
// them.
func (s *Server) Client(opts ...client.Option) *client.Client {
	s.t.Helper()
	l := &link{server: s}
	opts = append([]client.Option{client.WithDialer(l.dial), client.WithClock(s.clock)}, opts...)
	c, err := client.Open(context.Background(), s.Target(), opts...)
	if err != nil {
		s.t.Fatalf("kvtest: %v", err)
	}
	s.links.Store(c, l)
	s.t.Cleanup(func() {
		l.restore() // or Close would wait to delete its ephemeral keys
		_ = c.Close()
	})
	return c
}

// Target returns the target for code that calls [client.Open] itself. That code must also
// pass client.WithDialer(s.Dial) and, in a synctest bubble or with virtual time,
// client.WithClock(s.Clock()).
func (s *Server) Target() string { return "kv://" + address }

// Dial opens an in-memory connection to the server. It ignores the address.
func (s *Server) Dial(ctx context.Context, _ string) (net.Conn, error) {
	return s.listener.DialContext(ctx)
}

// Clock returns the clock that the shards and the server's clients use: the virtual clock
// with [WithVirtualTime], and otherwise package time, which is fake inside a synctest
// bubble.
func (s *Server) Clock() client.Clock { return s.clock }

// Now returns the current shard time, which determines when keys expire.
func (s *Server) Now() time.Time { return time.UnixMicro(int64(s.clock.WallMicros())).UTC() }

// Advance moves virtual time forward by d, which must be a whole number of microseconds. It
// requires [WithVirtualTime]. When Advance returns, every key whose expiration time was
// reached has been removed, and its event is on the way to watches. A key that a running
// transaction has locked is removed when the transaction ends.
func (s *Server) Advance(d time.Duration) {
	s.t.Helper()
	c, ok := s.clock.(*virtualClock)
	if !ok || d < 0 || d%time.Microsecond != 0 {
		s.t.Fatalf("kvtest: Advance(%v): requires WithVirtualTime and a non-negative whole number of microseconds", d)
	}
	c.passed.Add(d.Microseconds())
	for _, sh := range s.shards {
		if err := sh.ask(sh.sweep); err != nil {
			s.t.Fatalf("kvtest: Advance: %v", err)
		}
	}
}

var (
	errClosed   = &kverr.Error{Kind: kverr.Unavailable, Node: nodeID, Message: "the test server is closed"}
	errTimeOver = kverr.New(kverr.Deadline, "the deadline passed before the request was executed")
)
