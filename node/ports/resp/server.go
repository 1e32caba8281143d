package resp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/data/blocking"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/advisorylock"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/engine"
	"github.com/ringfort/ringfort/node/ports/resp/keycount"
	"github.com/ringfort/ringfort/node/ports/resp/lateread"
	"github.com/ringfort/ringfort/node/ports/resp/notify"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
	"github.com/ringfort/ringfort/node/ports/resp/script"
	"github.com/ringfort/ringfort/node/ports/resp/sentinel"
	"github.com/ringfort/ringfort/node/ports/resp/slotorder"
	"github.com/ringfort/ringfort/node/ports/resp/topology"
	"github.com/ringfort/ringfort/shardmap"
)

// TooManyClients is what a listener sends before it closes a connection that it has no room for.
const TooManyClients = "-ERR max number of clients reached\r\n"

// acceptPause keeps a listener that is out of file descriptors from spinning.
const acceptPause = 50 * time.Millisecond

// Options configure a Server.
type Options struct {
	// Any of the ports may be nil. They must bound their connections.
	Plain, Cluster, SentinelPort net.Listener
	// TLS is nil for a node without certificates.
	TLS *tls.Config
	// RequireAuth says that a client must present a certificate or send AUTH.
	RequireAuth bool
	// ParallelPipelines reports whether a user's connections to the plain port have the order of the cluster
	// port, unless they choose otherwise (RP2).
	ParallelPipelines func(user string) bool
	// DividesDeletes reports whether a DEL that is too large for a transaction may give up its atomicity.
	DividesDeletes func() bool
	// HidesSentinel reports whether only the Sentinel port has the command SENTINEL.
	HidesSentinel func() bool

	Executor  *executor.Executor
	ShardTime func() time.Time // see command.Env
	Broker    *pubsub.Broker
	Waits     *blocking.Client
	Locks     *advisorylock.Locks
	Directory *topology.Directory
	Refusals  *SizeRefusals
	Sentinel  *sentinel.Monitor
	// NotPrimary fails unless the cluster is a primary. It may be nil.
	NotPrimary func() error
	Self       shardmap.NodeID
	Version    string
	Seed       uint64 // of RANDOMKEY and of the cursors of SCAN
	Logger     *slog.Logger

	Notifier *notify.Notifier
	// SetNotifications changes the classes of keyspace notifications in the cluster, for the user of a context.
	SetNotifications func(ctx context.Context, classes string) error
	// MayRead is access.Gate.MayRead for the user of a context. It does not block.
	MayRead func(ctx context.Context, storedKey []byte) bool

	// These are only for INFO.
	SystemMemory   uint64 // what the process may use, or 0 if that is unknown
	MaxClients     int
	RefusedClients func() int64
	// Evictions returns how many keys the node has evicted, and whether a quota evicts in all of a database.
	Evictions func(database.Number) (keys uint64, wholeDatabase bool)
}

// Server serves the Redis ports of one node.
type Server struct {
	opts     Options
	env      command.Env
	commands map[string]*entry
	scripts  *script.Engine
	engine   *engine.Engine
	warnings warnings
	stats    serverStats
	started  time.Time

	sentinelCommands map[string]*entry
	sentinelEvents   *pubsub.Broker // of the Sentinel port; never started, so it has no peers
	hadSubscribers   atomic.Bool    // see MayHaveSubscribers

	// The two ports cover different slots.
	plainKeys, clusterKeys keycount.Estimator

	lateReads   lateread.Table
	streamReads sync.WaitGroup // of XREADGROUP; they end with life

	slotWindows slotorder.Cache
	brokerStart sync.Once // see countWait

	accepted atomic.Int64 // connections so far
	blocked  atomic.Int64 // connections in a blocking command

	life     context.Context // ends when Shutdown waits no longer
	cut      context.CancelFunc
	stopping atomic.Bool
	running  sync.WaitGroup

	mu    sync.Mutex
	conns map[int64]*conn
}

// Start serves the listeners, which belong to the server from now on.
func Start(opts Options) *Server {
	opts.Seed ^= xxhash.Sum64String(string(opts.Self)) // nodes must not draw the same cursors
	s := &Server{
		opts: opts, scripts: script.NewEngine(opts.Executor.Memory()), started: time.Now(), conns: make(map[int64]*conn),
		env: command.Env{Now: opts.Executor.Now, ShardTime: opts.ShardTime, MaxValueBytes: func() int { return opts.Executor.Limits().MaxValueBytes }},
	}
	s.stats.tooLarge = opts.Refusals
	var seeds atomic.Uint64
	s.env.Random = func() uint64 { return opts.Seed + seeds.Add(1) }
	s.commands, s.engine = s.commandTable(), engine.New(opts.Executor, &s.env, opts.Locks)
	s.sentinelCommands = sentinelPortCommands(s.commands)
	s.sentinelEvents = pubsub.New(pubsub.Options{Memory: opts.Executor.Memory()})
	s.life, s.cut = context.WithCancel(context.Background())
	for _, l := range s.listeners() {
		s.running.Go(func() { s.accept(l) })
	}
	return s
}

func (s *Server) listeners() []net.Listener {
	return slices.DeleteFunc([]net.Listener{s.opts.Plain, s.opts.Cluster, s.opts.SentinelPort}, func(l net.Listener) bool { return l == nil })
}

// Shutdown closes the ports, and each connection once the requests that it has read are answered. When
// ctx ends first, it cuts the remaining connections and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	defer s.lateReads.Close()
	defer s.streamReads.Wait()
	defer s.plainKeys.Wait()
	defer s.clusterKeys.Wait()
	defer s.cut()
	s.stopping.Store(true)
	var err error
	for _, l := range s.listeners() {
		err = errors.Join(err, l.Close())
	}
	for _, c := range s.connections() {
		c.socket.interrupt()
	}
	stop := context.AfterFunc(ctx, func() {
		s.cut()
		for _, c := range s.connections() {
			c.socket.cut()
		}
	})
	s.running.Wait()
	if !stop() {
		err = errors.Join(err, ctx.Err())
	}
	return err
}

func (s *Server) accept(l net.Listener) {
	for {
		raw, err := l.Accept()
		if err != nil {
			if s.stopping.Load() || clock.Sleep(s.life, acceptPause) != nil {
				return
			}
			continue
		}
		c := s.newConn(raw, l == s.opts.Cluster)
		c.sentinel = l == s.opts.SentinelPort
		s.mu.Lock()
		s.conns[c.id] = c
		s.mu.Unlock()
		if s.stopping.Load() { // Shutdown may have missed it
			c.socket.cut()
		}
		s.running.Go(func() {
			c.serve()
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.conns, c.id)
		})
	}
}

// connections returns the open connections by id.
func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.conns), func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
}
