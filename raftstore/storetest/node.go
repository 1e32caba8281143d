package storetest

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/hang"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Node is one store with its disk, clock and network. Tune changes the options of its next start.
type Node struct {
	Cluster     *Cluster
	ID          shardmap.NodeID
	FS          *vfs.MemFS
	Wall        time.Duration // added to the wall clock
	Fast        time.Duration // what its clocks gain in each second
	Boot        atomic.Int64  // nanoseconds added to the clock that runs during suspend
	Store       *raftstore.Store
	Network     *transport.Network
	Server      *grpc.Server
	conns       map[shardmap.NodeID]*grpc.ClientConn
	lis         *bufconn.Listener
	Nonce       uint64
	Fail        *failpoint.Set
	Tune        func(*raftstore.Options)
	LastOptions raftstore.Options
	Sync, Apply hang.Point // of the disk, where it is asked for
	MayDie      bool       // Fatal is what the test wants
	Died        chan error
}

// NodeID returns the ID of the node with a number.
func NodeID(i int) shardmap.NodeID { return shardmap.NodeID(fmt.Sprintf("%040x", i)) }

// shiftedClock is the bubble's clock with one that is wrong, or runs fast.
type shiftedClock struct {
	*clock.System
	node *Node
}

func (s shiftedClock) WallMicros() uint64 {
	return s.System.WallMicros() + uint64((s.node.Wall+s.gained())/time.Microsecond)
}

func (s shiftedClock) Mono() time.Duration { return s.System.Mono() + s.gained() }

func (s shiftedClock) Boot() time.Duration {
	return s.System.Boot() + time.Duration(s.node.Boot.Load())
}

func (s shiftedClock) gained() time.Duration {
	return time.Duration(s.System.Mono().Seconds() * float64(s.node.Fast))
}

// Start opens the node's store.
func (n *Node) Start() {
	if err := n.TryStart(); err != nil {
		n.Cluster.T.Fatalf("open store: %v", err)
	}
}

// TryStart is start without the claim that the store opens.
func (n *Node) TryStart() error {
	c := n.Cluster
	logger := slog.New(slog.DiscardHandler)
	if testing.Verbose() {
		logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelInfo})).With("node", n.ID[38:])
	}
	n.conns = make(map[shardmap.NodeID]*grpc.ClientConn)
	for id, peer := range c.Nodes {
		conn, err := grpc.NewClient("passthrough:///"+string(id), append(transport.DialOptions(),
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				return peer.listener().DialContext(ctx)
			}))...)
		if err != nil {
			c.T.Fatal(err)
		}
		n.conns[id] = conn
	}
	n.Network = transport.New(transport.Options{
		Self: n.ID, ClusterID: func() string { return "test" }, Logger: logger, HeartbeatTimeout: time.Second,
		Level: func() int { return shardmap.NewestLevel },
		Dial:  func(_ context.Context, to shardmap.NodeID) (*grpc.ClientConn, error) { return n.conns[to], nil },
		Intercept: func(to shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
			if c.lost(n.ID, to, m) {
				return
			}
			c.Mu.Lock()
			seen := c.Seen
			c.Mu.Unlock()
			if seen != nil {
				seen(n.ID, to, m)
			}
			if slow := c.slowness(); slow > 0 {
				time.AfterFunc(slow, func() { send(m) })
				return
			}
			send(m)
		},
	})
	n.Nonce++
	opts := raftstore.Options{
		Dir: "data", FS: n.FS, Self: n.ID, Clock: shiftedClock{clock.NewVirtual(), n}, Nonce: n.Nonce,
		Logger: logger, Network: n.Network, MemTableBytes: 1 << 20, CacheBytes: 8 << 20,
		Hooks: raftstore.Hooks{Failpoints: n.Fail, BeforeSync: n.Sync.Pass, BeforeApply: func(shardmap.ShardID) { n.Apply.Pass() }},
		Fatal: func(err error) {
			if !n.MayDie {
				c.T.Errorf("node %s: fatal: %v", n.ID, err)
			}
			select {
			case n.Died <- err:
			default:
			}
		},
	}
	if n.Tune != nil {
		n.Tune(&opts)
	}
	n.LastOptions = opts
	store, err := raftstore.Open(opts)
	if err != nil {
		n.Network.Close()
		for _, conn := range n.conns {
			conn.Close()
		}
		return err
	}
	if err := store.Engine().RaiseClusterVersion(shardmap.NewestLevel); err != nil {
		c.T.Fatal(err)
	}
	n.Store = store
	stores.Store(store.Engine(), store)
	c.T.Cleanup(func() { stores.Delete(store.Engine()) })
	n.Serve()
	return nil
}

// Serve starts the server for the node's peers.
func (n *Node) Serve() {
	n.Server = grpc.NewServer(transport.ServerOptions()...)
	peerv1.RegisterPeerServer(n.Server, peerService{network: n.Network, node: n})
	peerv1.RegisterSnapshotsServer(n.Server, n.Network.SnapshotService())
	go n.Server.Serve(n.listener())
}

// Stop stops the node gracefully, if it is running.
func (n *Node) Stop() {
	if n.Store == nil {
		return
	}
	n.Sync.End()
	n.Apply.End()
	if err := n.Store.Stop(context.Background()); err != nil && !n.Store.Engine().Failed() {
		n.Cluster.T.Errorf("stop node %s: %v", n.ID, err)
	}
	n.Network.Close()
	for _, conn := range n.conns {
		conn.Close()
	}
	n.Server.Stop()
	n.Store = nil
}

// Crash stops the node and gives it back the disk as a power cut would leave it. From
// then on the others hear nothing of it: it could acknowledge what that disk has not.
func (n *Node) Crash() {
	cut := n.isCut()
	n.Cluster.Isolate(n.ID, true)
	clone := n.FS.CrashClone(vfs.CrashCloneCfg{})
	n.Stop()
	n.Cluster.Isolate(n.ID, cut)
	n.FS = clone
	n.Listen()
}

// Listen makes a node that is not running reachable; until it starts, those who
// dial it wait. A node that was only stopped refuses them.
func (n *Node) Listen() {
	n.Cluster.Mu.Lock()
	defer n.Cluster.Mu.Unlock()
	n.lis = bufconn.Listen(1 << 20)
}

func (n *Node) listener() *bufconn.Listener {
	n.Cluster.Mu.Lock()
	defer n.Cluster.Mu.Unlock()
	return n.lis
}

// Group returns the node's replica of a shard, which must be running.
func (n *Node) Group(shard shardmap.ShardID) *group.Group {
	g, ok := n.Store.Group(shard)
	if !ok {
		n.Cluster.T.Fatalf("node %s does not run shard %d", n.ID.Short(), shard)
	}
	return g
}

// stores maps the engines of the running tests to their stores, which a replica does not know.
var stores sync.Map

// StoreOf returns the store that opened a replica, even if its node has restarted since.
func StoreOf(g *group.Group) *raftstore.Store {
	store, _ := stores.Load(g.Engine())
	return store.(*raftstore.Store)
}
