package transport

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/grpccodec"
	"github.com/ringfort/ringfort/internal/linkhealth"
	"github.com/ringfort/ringfort/shardmap"
)

// Format is the number of the wire format that a Hello carries. It counts what streams
// carry too: log entries, and snapshots with their request tables. Format 2: those of
// format 3.
const Format = 2

// MaxEnvelopeBytes is the largest envelope that is sent. A message that does
// not fit is refused to its caller, since it would break the stream for all
// groups on it. A group's entries must therefore stay well below.
const MaxEnvelopeBytes = 16 << 20

const (
	// batchBytes is where a sender stops packing messages into one envelope.
	batchBytes = 1 << 20
	// appendBytes is where one AppendEntries stops taking entries. Raft bounds
	// them by count only: 64 entries of 256 KiB would hold the stream, and their
	// own deadline, for 16 MiB.
	appendBytes = 1 << 20
	// consumerDepth is how many RPCs wait for one raft main loop.
	consumerDepth = 16

	controlQueue      = 4096 // messages that wait for one control stream
	controlQueueBytes = 4 << 20
	logQueue          = 4096
	logQueueBytes     = 32 << 20
	answerQueue       = 8192 // answers that wait for one stream
	answerQueueBytes  = 8 << 20

	// openTimeout bounds dialling, opening the stream and the exchange of
	// hellos; a peer that is stopped but whose kernel accepts is found by it.
	openTimeout = 3 * time.Second
	// appendConnectTimeout is how long an append waits for a peer that is down. After
	// each append that fails raft sleeps, twice as long each time, up to 10.24 s,
	// and nothing wakes it when the peer is back. If appends failed after a second,
	// raft would sleep for 5 s after an outage of 20 s; with this timeout only after
	// almost two minutes. It is also no longer than raft's own sleep makes others wait
	// for the goroutine that replicates.
	appendConnectTimeout = 10 * time.Second

	// offerTimeout is how long a snapshot is offered again to a peer that is down
	// or busy, for the same reason.
	offerTimeout = 10 * time.Second
	// raftQueueTimeout is how long a received snapshot waits for a raft that takes
	// none: its main loop may wait for a disk.
	raftQueueTimeout = 10 * time.Second
)

// Intercept injects faults in tests. It gets every message before it is queued,
// requests and answers alike, and calls send now, later, twice or never. It is called
// from the goroutine that sends, so it must not block; m must not be changed.
// send may be called from any goroutine, and does nothing once the stream of an
// answer, or the Network, is closed.
type Intercept func(to shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message))

// Options configure a Network.
type Options struct {
	// Self is this node. Required.
	Self shardmap.NodeID
	// ClusterID is asked for at every hello; empty while the node belongs to no
	// cluster, and then no stream is opened or accepted. Required.
	ClusterID func() string
	// Level is the cluster's. Nodes that do not know it are refused. Default: the first.
	Level func() int
	// NewestLevel is the highest that this node knows. Default: that of the build.
	NewestLevel int
	// Dial returns a connection to a node's current address, made with
	// DialOptions. It is called for every attempt, for each lane; the connection
	// stays the caller's, who may return the same one each time. Required.
	Dial func(ctx context.Context, node shardmap.NodeID) (*grpc.ClientConn, error)
	// Failure tells why the latest attempt to connect to a node failed, with the types
	// of the error, which gRPC does not keep; nil if it did not. Default: unknown.
	Failure func(node shardmap.NodeID) error
	// Echo runs an echo test of the link to a node, within a time limit of its own. Default: none is run.
	Echo func(ctx context.Context, node shardmap.NodeID) linkhealth.Echo
	// Address is where other nodes reach this one. Default: hellos do not say so.
	Address string
	// Heard is told the address of each node that opens a stream to this one, and "" when its last
	// stream has ended. It must neither block nor call the Network.
	Heard func(node shardmap.NodeID, address string)
	// MayCampaign says whether a replica that hears no leader may ask the others for their
	// votes. It is asked each time. Default: always.
	MayCampaign func(group uint64, replica shardmap.ReplicaID) bool
	// Accepts says whether a group's Raft requests from a replica are delivered. It must not block.
	// Default: always.
	Accepts func(group uint64, sender shardmap.ReplicaID) bool
	// Generations keeps a node with a stale data directory from opening or accepting streams.
	// Default: no check.
	Generations Generations
	// Logger gets streams that come up or break. Default: discarded.
	Logger *slog.Logger
	// HeartbeatTimeout is raft's; it is the deadline of every RPC without
	// entries. Default 1 s.
	HeartbeatTimeout time.Duration
	// MaxSnapshotsOut is how many snapshots this node sends at a time; others wait.
	// Default 2.
	MaxSnapshotsOut int
	// SnapshotStall is how long a snapshot's transfer may make no progress before
	// it is given up. It does not bound the whole. Default 10 s.
	SnapshotStall time.Duration
	// Intercept injects faults. Nil in production. It does not see snapshots.
	Intercept Intercept
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Echo == nil {
		o.Echo = noEcho
	}
	if o.Heard == nil {
		o.Heard = func(shardmap.NodeID, string) {}
	}
	if o.Generations == nil {
		o.Generations = unguarded{}
	}
	if o.Level == nil {
		o.Level = func() int { return shardmap.FirstLevel }
	}
	if o.MayCampaign == nil {
		o.MayCampaign = func(uint64, shardmap.ReplicaID) bool { return true }
	}
	if o.Accepts == nil {
		o.Accepts = func(uint64, shardmap.ReplicaID) bool { return true }
	}
	if o.NewestLevel == 0 {
		o.NewestLevel = shardmap.NewestLevel
	}
	if o.HeartbeatTimeout == 0 {
		o.HeartbeatTimeout = time.Second
	}
	if o.MaxSnapshotsOut == 0 {
		o.MaxSnapshotsOut = 2
	}
	if o.SnapshotStall == 0 {
		o.SnapshotStall = 10 * time.Second
	}
	return o
}

// Only the connection notices a peer that vanished without closing it, and with gRPC's
// defaults that would take minutes.
const (
	keepaliveTime    = 10 * time.Second // the shortest gRPC lets a client ask for
	keepaliveTimeout = 3 * time.Second
	redialMaxDelay   = time.Second
	dialTimeout      = 2 * time.Second
)

// UserTimeout is how long data may stay unacknowledged on a connection between nodes
// (TCP_USER_TIMEOUT). Whoever dials sets it, because gRPC does so only on plain TCP connections.
const UserTimeout = keepaliveTimeout

// What one end may send before the other has read it. gRPC finds such windows by itself
// unless they are given, and sends a ping with about each message for that.
const (
	streamWindow = 1 << 20
	connWindow   = 4 << 20
	// writeBuffer is what is written at once. A ping waits for up to two of them, so on a slow
	// line it must be no more than that carries within keepaliveTimeout.
	writeBuffer = 16 << 10
)

// DialOptions are what streams and calls need of a connection between nodes, whose
// servers have ServerOptions; credentials are the owner's.
func DialOptions() []grpc.DialOption {
	slower := backoff.DefaultConfig
	slower.BaseDelay, slower.MaxDelay = 50*time.Millisecond, redialMaxDelay
	return []grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxEnvelopeBytes), grpc.ForceCodecV2(grpccodec.Codec{})),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithWriteBufferSize(writeBuffer),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: slower, MinConnectTimeout: dialTimeout}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: keepaliveTime, Timeout: keepaliveTimeout, PermitWithoutStream: true,
		}),
	}
}

// ServerOptions are what the streams need of a node's gRPC server.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(MaxEnvelopeBytes),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: keepaliveTime / 2, PermitWithoutStream: true,
		}),
	}
}
