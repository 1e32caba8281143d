package backfill

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

var (
	ring  = shardmap.Arc{To: shardmap.Slots}
	left  = shardmap.Arc{To: shardmap.Slots / 2}
	right = shardmap.Arc{From: left.To, To: ring.To}
)

// present is the version of all replicas.
const present = 100

// testNode is real history files and a Filler behind gRPC, with replicas that a test declares.
type testNode struct {
	*Filler
	t      *testing.T
	id     shardmap.NodeID
	nodes  map[shardmap.NodeID]*testNode
	fs     vfs.FS
	files  *history.Store
	client peerv1.HistoryClient

	room       atomic.Int64
	requests   atomic.Int64
	hangsAfter atomic.Int64 // messages of a stream; never if negative

	mu       sync.Mutex
	replicas map[shardmap.ShardID]Replica
}

func threeNodes(t *testing.T) (a, b, c *testNode) {
	nodes := make(map[shardmap.NodeID]*testNode)
	for _, id := range []shardmap.NodeID{"a", "b", "c"} {
		nodes[id] = &testNode{t: t, id: id, nodes: nodes, fs: vfs.NewMem(), replicas: make(map[shardmap.ShardID]Replica)}
		nodes[id].start()
	}
	return nodes["a"], nodes["b"], nodes["c"]
}

func (n *testNode) start() {
	n.room.Store(1 << 30)
	n.hangsAfter.Store(-1)
	logger := slog.New(slog.DiscardHandler)
	files, err := history.Open(history.Options{
		FS: n.fs, Dir: "history", Logger: logger, Now: func(shardmap.Arc) uint64 { return present },
		Limits: func() history.Limits { return history.Limits{Keep: time.Hour, Bytes: n.room.Load()} },
	})
	n.must(err)
	n.files, n.Filler = files, New(Options{Files: files, Replicas: n, Peers: n, Limiter: snapshot.NewLimiter(0), Logger: logger})

	listener, server := bufconn.Listen(1<<20), grpc.NewServer(grpc.StreamInterceptor(n.intercept), grpc.WaitForHandlers(true))
	peerv1.RegisterHistoryServer(server, n.Service())
	conn, err := grpc.NewClient("passthrough:///peer", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	n.must(err)
	n.client = peerv1.NewHistoryClient(conn)
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener) }) // it fails if Stop comes first
	running.Go(func() { n.Run(n.t.Context()) })
	n.t.Cleanup(func() {
		n.must(conn.Close())
		server.Stop()
		running.Wait()
		files.Close()
	})
}

func (n *testNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) intercept(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
	n.requests.Add(1)
	return serve(service, &hangingStream{stream, n.hangsAfter.Load()})
}

type hangingStream struct {
	grpc.ServerStream
	left int64
}

func (s *hangingStream) SendMsg(m any) error {
	if s.left == 0 {
		<-s.Context().Done()
	}
	s.left--
	return s.ServerStream.SendMsg(m)
}

func (n *testNode) ClusterID() string { return "test" }

func (n *testNode) History(_ context.Context, node shardmap.NodeID) (peerv1.HistoryClient, error) {
	return n.nodes[node].client, nil
}

func (n *testNode) All() []Replica {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.replicas))
}

func (n *testNode) Find(shard shardmap.ShardID) (Replica, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	r, found := n.replicas[shard]
	return r, found
}

func (n *testNode) stopReplica(shard shardmap.ShardID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.replicas, shard)
}

func (n *testNode) replicaOf(shard shardmap.ShardID) shardmap.ReplicaID {
	return shardmap.ReplicaID(shard)<<8 | shardmap.ReplicaID(n.id[0])
}

// place tells some nodes that they are the voters of a shard.
func place(shard shardmap.ShardID, slots shardmap.Arc, nodes ...*testNode) {
	rec := shardmap.Record{Shard: shard, Arc: slots}
	for _, n := range nodes {
		rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: n.replicaOf(shard), Node: n.id, Role: shardmap.Voter})
	}
	for _, n := range nodes {
		n.mu.Lock()
		n.replicas[shard] = Replica{ID: n.replicaOf(shard), Record: rec, Version: present}
		n.mu.Unlock()
	}
}

// changeAt is the one change that each version has. Its value cannot be compressed, so a transfer takes its time.
func changeAt(version uint64) state.Change {
	value := make([]byte, 10<<10)
	_, _ = rand.NewChaCha8([32]byte{byte(version)}).Read(value) // it cannot fail
	return state.Change{Kind: state.ChangePut, Version: version, Key: fmt.Append(nil, version), Value: value}
}

func (n *testNode) record(slots shardmap.Arc, after, upTo uint64) {
	for version := after + 1; version <= upTo; version++ {
		var entries []changes.Entry
		if c := changeAt(version); slots.Contains(shardmap.SlotOf(c.Key)) {
			entries = append(entries, changes.NewEntry([]state.Change{c}, nil))
		}
		n.files.Append(history.Span{Slots: slots, After: version - 1, UpTo: version}, entries)
	}
	n.files.Sync()
}

func (n *testNode) read(slots shardmap.Arc, after uint64) (all []state.Change, _ error) {
	for after < present {
		page, err := n.files.Read(n.t.Context(), history.Query{Span: history.Span{Slots: slots, After: after, UpTo: present}})
		if err != nil {
			return nil, err
		}
		all, after = append(all, page.Changes...), page.UpTo
	}
	return all, nil
}

// await waits for the outcome of the fetch for shard 2, and reports whether a reader may retry.
func (n *testNode) await(after uint64) bool {
	n.waitWhile(n.t.Context(), func() bool { return n.pending(2, ring, after) })
	return n.Expects(2, ring, after)
}

// wantHistory checks that the node has exactly the changes after floor.
func (n *testNode) wantHistory(slots shardmap.Arc, floor uint64) {
	n.t.Helper()
	if got := n.files.Floor(slots, present); got != floor {
		n.t.Fatalf("node %s has the history of %s after version %d, want %d", n.id, slots, got, floor)
	}
	var want []state.Change
	for version := floor + 1; version <= present; version++ {
		if c := changeAt(version); slots.Contains(shardmap.SlotOf(c.Key)) {
			want = append(want, c)
		}
	}
	got, err := n.read(slots, floor)
	if err != nil || !slices.EqualFunc(got, want, sameChange) {
		n.t.Fatalf("node %s has %d changes, which are not the %d that were made (%v)", n.id, len(got), len(want), err)
	}
}

func sameChange(a, b state.Change) bool {
	return a.Version == b.Version && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}
