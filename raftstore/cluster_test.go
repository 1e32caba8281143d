package raftstore

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/hang"
	_ "github.com/ringfort/ringfort/internal/racebubble"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// testCluster is stores on in-memory disks, joined by in-memory connections.
// It lives in one synctest bubble.
type testCluster struct {
	t     *testing.T
	nodes map[shardmap.NodeID]*testNode
	mu    sync.Mutex
	cut   map[shardmap.NodeID]bool // neither sends nor is sent to
	deaf  map[shardmap.NodeID]bool // as cut, but for ReadIndex rounds
	drop  func(from, to shardmap.NodeID, m *peerv1.Message) bool
	slow  time.Duration // what every message takes
	mute  bool          // ReadIndex rounds get lost
	seen  func(from, to shardmap.NodeID, m *peerv1.Message)
	gag   func(from shardmap.NodeID, m *peerv1.SnapshotAnswer) bool // breaks the stream instead of an answer
}

type testNode struct {
	cluster     *testCluster
	id          shardmap.NodeID
	fs          *vfs.MemFS
	wall        time.Duration // added to the wall clock
	fast        time.Duration // what its clocks gain in each second
	boot        atomic.Int64  // nanoseconds added to the clock that runs during suspend
	store       *Store
	network     *transport.Network
	server      *grpc.Server
	conns       map[shardmap.NodeID]*grpc.ClientConn
	lis         *bufconn.Listener
	nonce       uint64
	level       int // of the cluster, for the transport
	fail        *failpoint.Set
	opts        func(*Options)
	lastOptions Options
	sync, apply hang.Point // of the disk, where it is asked for
	mayDie      bool       // Fatal is what the test wants
	died        chan error
}

func nodeID(i int) shardmap.NodeID { return shardmap.NodeID(fmt.Sprintf("%040x", i)) }

func newTestCluster(t *testing.T, n int) *testCluster {
	c := &testCluster{t: t, nodes: make(map[shardmap.NodeID]*testNode), cut: make(map[shardmap.NodeID]bool),
		deaf: make(map[shardmap.NodeID]bool)}
	for i := 1; i <= n; i++ {
		c.nodes[nodeID(i)] = &testNode{cluster: c, id: nodeID(i), fs: vfs.NewCrashableMem(), fail: new(failpoint.Set), died: make(chan error, 1)}
	}
	for _, node := range c.nodes {
		node.lis = bufconn.Listen(1 << 20)
	}
	for _, node := range c.nodes {
		node.start()
	}
	t.Cleanup(c.stop)
	return c
}

func (c *testCluster) stop() {
	for _, n := range c.nodes {
		n.stop()
	}
}

func (c *testCluster) lost(a, b shardmap.NodeID, m *peerv1.Message) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.drop != nil && c.drop(a, b, m) {
		return true
	}
	isRead := m.GetConfirm() != nil || m.GetConfirmResult() != nil
	return isRead && c.mute || c.cut[a] || c.cut[b] || !isRead && (c.deaf[a] || c.deaf[b])
}

func (c *testCluster) dropAllButRounds(id shardmap.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deaf[id] = true
}

// slowDown makes every message take some time: in a bubble what is on its way is
// otherwise never there to be disturbed.
func (c *testCluster) slowDown(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slow = by
}

func (c *testCluster) slowness() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.slow
}

// lose sets which messages are lost, beside those of nodes that are cut off.
func (c *testCluster) lose(drop func(from, to shardmap.NodeID, m *peerv1.Message) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop = drop
}

func (c *testCluster) isolate(id shardmap.NodeID, cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut[id] = cut
}

// shiftedClock is the bubble's clock with one that is wrong, or runs fast.
type shiftedClock struct {
	*clock.System
	node *testNode
}

func (s shiftedClock) WallMicros() uint64 {
	return s.System.WallMicros() + uint64((s.node.wall+s.gained())/time.Microsecond)
}

func (s shiftedClock) Mono() time.Duration { return s.System.Mono() + s.gained() }

func (s shiftedClock) Boot() time.Duration {
	return s.System.Boot() + time.Duration(s.node.boot.Load())
}

func (s shiftedClock) gained() time.Duration {
	return time.Duration(s.System.Mono().Seconds() * float64(s.node.fast))
}

type peerService struct {
	peerv1.UnimplementedPeerServer
	network *transport.Network
	node    *testNode
}

func (p peerService) Exchange(s peerv1.Peer_ExchangeServer) error { return p.network.Serve(s) }

func (p peerService) SendSnapshot(s peerv1.Peer_SendSnapshotServer) error {
	return p.network.ServeSnapshot(cutStream{s, p.node})
}

// cutStream breaks when its receiving node is cut off.
type cutStream struct {
	peerv1.Peer_SendSnapshotServer
	node *testNode
}

func (s cutStream) Recv() (*peerv1.SnapshotChunk, error) {
	m, err := s.Peer_SendSnapshotServer.Recv()
	if err == nil && s.node.isCut() {
		return nil, status.Error(codes.Unavailable, "cut off")
	}
	return m, err
}

func (s cutStream) Send(m *peerv1.SnapshotAnswer) error {
	c := s.node.cluster
	c.mu.Lock()
	gag := c.gag
	c.mu.Unlock()
	if s.node.isCut() || gag != nil && gag(s.node.id, m) {
		return status.Error(codes.Unavailable, "cut off")
	}
	return s.Peer_SendSnapshotServer.Send(m)
}

func (n *testNode) isCut() bool {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.cluster.cut[n.id]
}

func (n *testNode) start() {
	if err := n.tryStart(); err != nil {
		n.cluster.t.Fatalf("open store: %v", err)
	}
}

// tryStart is start without the claim that the store opens.
func (n *testNode) tryStart() error {
	c := n.cluster
	logger := slog.New(slog.DiscardHandler)
	if testing.Verbose() {
		logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelInfo})).With("node", n.id[38:])
	}
	n.conns = make(map[shardmap.NodeID]*grpc.ClientConn)
	for id, peer := range c.nodes {
		conn, err := grpc.NewClient("passthrough:///"+string(id), append(transport.DialOptions(),
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				return peer.listener().DialContext(ctx)
			}))...)
		if err != nil {
			c.t.Fatal(err)
		}
		n.conns[id] = conn
	}
	n.network = transport.New(transport.Options{
		Self: n.id, ClusterID: func() string { return "test" }, Logger: logger, HeartbeatTimeout: time.Second,
		Level: func() int { return max(n.level, shardmap.FirstLevel) },
		Dial:  func(_ context.Context, to shardmap.NodeID) (*grpc.ClientConn, error) { return n.conns[to], nil },
		Intercept: func(to shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
			if c.lost(n.id, to, m) {
				return
			}
			c.mu.Lock()
			seen := c.seen
			c.mu.Unlock()
			if seen != nil {
				seen(n.id, to, m)
			}
			if slow := c.slowness(); slow > 0 {
				time.AfterFunc(slow, func() { send(m) })
				return
			}
			send(m)
		},
	})
	n.nonce++
	opts := Options{
		Dir: "data", FS: n.fs, Self: n.id, Clock: shiftedClock{clock.NewVirtual(), n}, Nonce: n.nonce,
		Logger: logger, Network: n.network, MemTableBytes: 1 << 20, CacheBytes: 8 << 20,
		Failpoints: n.fail,
		BeforeSync: n.sync.Pass, BeforeApply: func(shardmap.ShardID) { n.apply.Pass() },
		Fatal: func(err error) {
			if !n.mayDie {
				c.t.Errorf("node %s: fatal: %v", n.id, err)
			}
			select {
			case n.died <- err:
			default:
			}
		},
	}
	if n.opts != nil {
		n.opts(&opts)
	}
	n.lastOptions = opts
	store, err := Open(opts)
	if err != nil {
		n.network.Close()
		for _, conn := range n.conns {
			conn.Close()
		}
		return err
	}
	n.store = store
	n.serve()
	return nil
}

func (n *testNode) serve() {
	n.server = grpc.NewServer(transport.ServerOptions()...)
	peerv1.RegisterPeerServer(n.server, peerService{network: n.network, node: n})
	peerv1.RegisterSnapshotsServer(n.server, n.network.SnapshotService())
	go n.server.Serve(n.listener())
}

func (n *testNode) stop() {
	if n.store == nil {
		return
	}
	n.sync.End()
	n.apply.End()
	if err := n.store.Stop(context.Background()); err != nil && !n.store.dead.Load() {
		n.cluster.t.Errorf("stop node %s: %v", n.id, err)
	}
	n.network.Close()
	for _, conn := range n.conns {
		conn.Close()
	}
	n.server.Stop()
	n.store = nil
}

// crash stops the node and gives it back the disk as a power cut would leave it. From
// then on the others hear nothing of it: it could acknowledge what that disk has not.
func (n *testNode) crash() {
	cut := n.isCut()
	n.cluster.isolate(n.id, true)
	clone := n.fs.CrashClone(vfs.CrashCloneCfg{})
	n.stop()
	n.cluster.isolate(n.id, cut)
	n.fs = clone
	n.listen()
}

// listen makes a node that is not running reachable; until it starts, those who
// dial it wait. A node that was only stopped refuses them.
func (n *testNode) listen() {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	n.lis = bufconn.Listen(1 << 20)
}

func (n *testNode) listener() *bufconn.Listener {
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	return n.lis
}

// powerCut is a crash that a failpoint will cause.
type powerCut struct {
	node *testNode
	mu   sync.Mutex
	left *vfs.MemFS // what is left of the disk; nil before it happened
}

// cutPowerAt fences the node when it first comes to a failpoint, and keeps what the
// disk then held for sure, with a share of what it did not.
func (n *testNode) cutPowerAt(at failpoint.Name, unsyncedPercent int, seed uint64) *powerCut {
	p := &powerCut{node: n}
	n.fail.Hook(func(got failpoint.Name) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if got != at || p.left != nil {
			return
		}
		n.cluster.isolate(n.id, true)
		p.left = n.fs.CrashClone(vfs.CrashCloneCfg{
			UnsyncedDataPercent: unsyncedPercent, RNG: rand.New(rand.NewPCG(seed, 1)),
		})
	})
	return p
}

func (p *powerCut) happened() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.left != nil
}

// restart stops what has become of the node and starts it on what was left.
func (p *powerCut) restart() {
	n := p.node
	n.fail.Hook(nil)
	n.stop()
	n.fs = p.left
	n.listen()
	n.cluster.isolate(n.id, false)
	n.start()
}

// await lets virtual time pass until a condition holds.
func (c *testCluster) await(what string, limit time.Duration, holds func() bool) {
	c.t.Helper()
	for end := time.Now().Add(limit); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

// agree waits until all running replicas of a shard have the same state, and show it:
// what is in the database is shown to watches and session reads a moment later.
func (c *testCluster) agree(shard shardmap.ShardID) {
	c.t.Helper()
	c.await(fmt.Sprintf("shard %d: replicas agree", shard), time.Minute, func() bool {
		seen := make(map[[2]uint64]bool)
		for _, n := range c.nodes {
			g, ok := n.store.Group(shard)
			if !ok {
				return false
			}
			index, hash, err := g.Hash()
			if err != nil || g.applied.Load().index < index {
				return false
			}
			seen[[2]uint64{index, hash}] = true
		}
		return len(seen) == 1
	})
}

// known waits until every replica of a shard has heard who leads it. Until then one
// refuses reads that only a leader could settle, whatever was acknowledged meanwhile.
func (c *testCluster) known(shard shardmap.ShardID) {
	c.t.Helper()
	c.await(fmt.Sprintf("shard %d: all replicas know the leader", shard), time.Minute, func() bool {
		leader := c.leader(shard).store.opts.Self
		for _, n := range c.nodes {
			if g, ok := n.store.Group(shard); ok {
				if h, known := g.Leader(); !known || h.Node != leader {
					return false
				}
			}
		}
		return true
	})
}

func record(shard shardmap.ShardID, arc shardmap.Arc, nodes ...int) shardmap.Record {
	rec := shardmap.Record{Shard: shard, Arc: arc, ArcEpoch: 1, MemberEpoch: 1}
	for i, n := range nodes {
		rec.Replicas = append(rec.Replicas, shardmap.Replica{
			ID: shardmap.ReplicaID(uint64(shard)*100 + uint64(i)), Node: nodeID(n), Role: shardmap.Voter,
		})
	}
	return rec
}

func (c *testCluster) create(records ...shardmap.Record) {
	for _, n := range c.nodes {
		if err := n.store.Create(context.Background(), records); err != nil {
			c.t.Fatalf("create on %s: %v", n.id, err)
		}
	}
}

// leader waits, in virtual time, for a ready leader of the shard.
func (c *testCluster) leader(shard shardmap.ShardID, except ...shardmap.NodeID) *Group {
	c.t.Helper()
	for range 20000 {
		for id, n := range c.nodes {
			if n.store == nil || len(except) > 0 && id == except[0] {
				continue
			}
			if g, ok := n.store.Group(shard); ok && g.Status().Ready {
				return g
			}
		}
		time.Sleep(time.Millisecond)
	}
	c.t.Fatalf("shard %d: no ready leader within 20 s", shard)
	return nil
}

func put(g *Group, key, value string) (state.Result, error) {
	type answer struct {
		results []state.Result
		err     error
	}
	ch := make(chan answer, 1)
	g.Propose(&replica.Write{
		Ops:      []state.Op{{Kind: state.OpPut, Key: []byte(key), Value: []byte(value)}},
		Deadline: time.Now().Add(5 * time.Second),
		Done:     func(r []state.Result, _ uint64, err error) { ch <- answer{r, err} },
	})
	a := <-ch
	if a.err != nil {
		return state.Result{}, a.err
	}
	return a.results[0], nil
}

func get(g *Group, key string) (replica.Value, error) {
	type answer struct {
		value replica.Value
		err   error
	}
	ch := make(chan answer, 1)
	g.Get(&replica.Read{Keys: [][]byte{[]byte(key)}, Deadline: time.Now().Add(5 * time.Second),
		Done: func(v []replica.Value, _ uint64, err error) {
			if err != nil {
				ch <- answer{err: err}
				return
			}
			ch <- answer{value: v[0]}
		}})
	a := <-ch
	return a.value, a.err
}

func mustPut(t *testing.T, g *Group, key, value string) uint64 {
	t.Helper()
	r, err := put(g, key, value)
	if err != nil || r.Verdict != state.Applied {
		t.Fatalf("put %s=%s: %v, %v", key, value, r.Verdict, err)
	}
	return r.Version
}

func mustGet(t *testing.T, g *Group, key, want string) {
	t.Helper()
	v, err := get(g, key)
	if err != nil || !v.Found || string(v.Data) != want {
		t.Fatalf("get %s = %q (found %t), %v; want %q", key, v.Data, v.Found, err, want)
	}
}

// keyIn is some key of an arc.
func keyIn(arc shardmap.Arc) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key", i); arc.Contains(shardmap.SlotOf([]byte(key))) {
			return key
		}
	}
}

var wholeRing = shardmap.Arc{From: 0, To: shardmap.Slots}
