package kvserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/data/rangecheck"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// Shards is what the node knows of shards, its own and others'. Safe for
// concurrent use.
type Shards interface {
	// Map is the newest map the node holds; nil while it has none.
	Map() *shardmap.Map
	// Group is the local replica of a shard.
	Group(shardmap.ShardID) (Group, bool)
	// LocalFor is the local replica whose own record covers the slot.
	LocalFor(shardmap.Slot) (Group, bool)
	// SplitOff is the record of the shard that got the slot in a split which was applied here,
	// while neither the map nor a local replica tells.
	SplitOff(shardmap.Slot) (shardmap.Record, bool)
}

// Group is the local replica of one shard, as *group.Group is.
type Group interface {
	Propose(*replica.Write)
	Get(*replica.Read)
	// Admits says whether the disk has room for an operation of this kind.
	Admits(*state.Op) error
	// Recall looks for earlier attempts of writes that there is no room for, without writing to the log.
	Recall(ctx context.Context, ops []state.Op, inFlight map[state.RequestKey]bool) ([]state.Result, uint64, error)
	// Leases is the table of cache leases while this replica leads, and nil otherwise.
	Leases() *lease.Table
	// Locks is the replica's table of transaction locks, from the server's LockMonitor.
	Locks() *locks.Table
	// CachedVersion is the applied version of a key, if this replica leads and has it in memory, and it has no TTL.
	CachedVersion(key []byte) (version uint64, known bool)
	// AbsentSince takes a key that is absent at a version, and returns a version from which it has been, or 0.
	AbsentSince(key []byte, version uint64) uint64
	// AppliedVersion is a version that was applied here, with the shard's slots at that time. It may be zero.
	AppliedVersion() replica.ArcVersion
	// Record is the shard's record as last applied here.
	Record() shardmap.Record
	// Leader is the leader as this replica sees it, false while it knows none.
	Leader() (shardmap.LeaderHint, bool)
	// View is one moment of the shard, for scans.
	View(context.Context, replica.ReadSpec) (View, error)
	// Watch begins after a version, or after all that was acknowledged before the call.
	Watch(ctx context.Context, after uint64, now bool) (Watch, error)
	// Tail begins after the last change that was applied here. It does not block.
	Tail() (Watch, error)
	// Seams are the merges in the history that watches can replay.
	Seams() []state.Seam
}

// Watch is a position in the changes of a shard, as *group.Watch is.
type Watch = watchhub.Reader

// View is one moment of a shard's replica, as *group.View is.
type View interface {
	Info() replica.ViewInfo
	// Use gives the cursor to fn, which waits for nobody. An error of kind Unavailable
	// says that another view may serve.
	Use(fn func(scan.Cursor) error) error
	Close()
}

// Peers reaches other nodes.
type Peers interface {
	// Forward has node serve op, once, without forwarding it further. An error of kind Unavailable
	// promises that op was not served. Any other leaves the outcome open.
	Forward(ctx context.Context, node shardmap.NodeID, op *kvv1.Operation) (*kvv1.Answer, error)
	// ApplyStep calls ServeStep on a node. Errors are as for Forward.
	ApplyStep(ctx context.Context, node shardmap.NodeID, step *peerv1.StepRequest) (*peerv1.StepResponse, error)
}

// Verb is what an operation does to its key, for Options.Authorize.
type Verb string

// The verbs.
const (
	VerbGet    Verb = "get"
	VerbPut    Verb = "put"
	VerbDelete Verb = "delete"
	VerbAdd    Verb = "add"
	VerbExpire Verb = "expire"
	VerbTxn    Verb = "txn" // is asked for by its leaves
	VerbScan   Verb = "scan"
	VerbWatch  Verb = "watch"

	// VerbDeleteRange is asked for once, in addition to VerbScan, by the scan of a range delete.
	VerbDeleteRange Verb = "delete-range"
	// VerbLease is asked for a whole prefix before a cache lease under it is granted or extended.
	VerbLease Verb = "lease"
	// VerbPublish and VerbSubscribe are asked for the name of a pub/sub channel.
	VerbPublish   Verb = "publish"
	VerbSubscribe Verb = "subscribe"
)

// Times of the server that need no knob.
const (
	// DefaultTimeLeft is the time of an operation that names none.
	DefaultTimeLeft = 10 * time.Second
	// MaxTimeLeft is the longest time an operation gets. A caller that waits
	// longer repeats; one that died does not hold memory for longer.
	MaxTimeLeft = time.Minute
)

// Options configure a Server. Zero means the default where one is named.
type Options struct {
	// ClusterID is the id of the cluster this node belongs to, empty while it
	// belongs to none.
	ClusterID func() string
	Self      shardmap.NodeID
	Shards    Shards
	// NodeView opens a view of several local replicas.
	NodeView func(context.Context, *replica.NodeReadSpec) (NodeView, error)
	// CurrentReplicas and Connect are those of rangecheck.Options.
	CurrentReplicas func(context.Context, *replica.NodeReadSpec) ([]rangecheck.Current, error)
	Connect         func(context.Context, shardmap.NodeID) (*grpc.ClientConn, error)
	// SlowNode reports whether a node is marked as slow, or the link to it is impaired. It may be nil.
	SlowNode func(shardmap.NodeID) bool
	// History may be nil: then watches have only the change buffers of the replicas.
	History watchhub.History
	// Peers may be nil: then nothing is forwarded.
	Peers Peers
	// ImpairedLink and CutOff are for leadersearch.Options, and may be nil.
	ImpairedLink func(shardmap.NodeID) bool
	CutOff       func() bool
	// AskLeaders and ElectionTimeout are for leadersearch.Options. Without them, no peer counts as silent.
	AskLeaders      func(context.Context, shardmap.NodeID) ([]shardmap.LeaderHint, error)
	ElectionTimeout func() time.Duration
	Clock           clock.Clock
	// Random seeds the ids of transactions. Default: crypto/rand.
	Random io.Reader
	// Failpoints let a test crash the node between the steps of a transaction. It may be nil.
	Failpoints *failpoint.Set
	// Limits bound what clients may ask for and hold here.
	Limits Limits
	// StallTimeout is how long a client may leave one frame (about 1 MiB) in our
	// hands, or take to say hello, before its stream is cut. Default 30 s. It
	// bounds how long a dead client holds its window; shorter cuts slow links.
	StallTimeout time.Duration
	// Authorize is asked for every operation, those of transactions one by one, before it
	// is routed: on the node that took it and, if forwarded, on the leader. A write whose
	// answer tells what there was (it has a condition, asks for the previous value, adds or
	// sets a deadline) is asked for as a get, too. It must not block. Nil allows everything.
	Authorize func(ctx context.Context, verb Verb, key []byte) error
	// AuthorizeRange is the same for what concerns all keys of [from, to); an empty to
	// has no bound. It is asked for each page of a scan and each frame of a KV.Watch. Nil allows
	// everything.
	AuthorizeRange func(ctx context.Context, verb Verb, from, to []byte) error
	// MayRead is the same for one stored key.
	MayRead func(ctx context.Context, key []byte) bool
	// PermissionsVersion changes whenever AuthorizeRange may answer differently. Watches that share a
	// stream are checked again only then. Nil means that permissions never change.
	PermissionsVersion func() uint64
	// User names the caller, who owns the request ids that it sends. It may be nil.
	User func(context.Context) string
	// OnlyReads reports whether the caller may write no key. It may be nil.
	OnlyReads func(context.Context) bool
	// ActingUser is User for a call that a node may make on behalf of a user. It may be nil.
	ActingUser func(ctx context.Context, onBehalfOf string) (string, error)
	// Usage returns what the caller's user uses of this node. The server admits the contents of streams
	// against it, and expects that each other call has been admitted as one request. It may be nil.
	Usage func(context.Context) *userlimit.User
	// SlowLog receives the requests that it considers slow. It may be nil.
	SlowLog SlowLog
	// Logger defaults to none.
	Logger *slog.Logger
}

func (o Options) withDefaults() Options {
	o.Limits = o.Limits.withDefaults()
	o.StallTimeout = cmp.Or(o.StallTimeout, 30*time.Second)
	if o.Random == nil {
		o.Random = rand.Reader
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// validate lists all problems at once.
func (o Options) validate() error {
	var problems []error
	demand := func(ok bool, format string, args ...any) {
		if !ok {
			problems = append(problems, kverr.New(kverr.Invalid, "kvserver: "+format, args...))
		}
	}
	demand(o.ClusterID != nil, "ClusterID is required")
	demand(o.Self != "", "Self, this node's id, is required")
	demand(o.Shards != nil, "Shards is required")
	demand(o.Clock != nil, "Clock is required")
	demand(o.StallTimeout > 0, "StallTimeout must be above 0, not %s", o.StallTimeout)
	o.Limits.validate(demand)
	return errors.Join(problems...)
}

// MaxValueCeiling is the largest MaxValueBytes that can be configured. A write
// travels whole through one log entry, and everything on that way (queues,
// caches, a follower's catch-up) is sized for entries of a few MiB.
const MaxValueCeiling = 8 << 20

const (
	// opOverhead is what an operation costs in memory beside its key and value:
	// the decoded message, its place in the batch, its answer.
	opOverhead = 512
	// frameSlack is room in a frame for everything beside one key and value.
	frameSlack = 64 << 10
	// frameTarget is the size at which a server frame is full: large enough to
	// amortise a send, small enough that a slow client takes it in time. One
	// answer always fits, so a frame has at most this and one value.
	frameTarget = 1 << 20
)

// Limits bound what clients may ask for and hold here. Zero means the default.
type Limits struct {
	// MaxKeyBytes bounds a key. Default 4096.
	MaxKeyBytes int
	// MaxValueBytes bounds a value. Default 1 MiB, at most MaxValueCeiling.
	MaxValueBytes int
	// MaxFrameBytes bounds a client's frame; gRPC enforces it (see the package
	// comment). Default 4 MiB, or what one operation of the largest size needs.
	MaxFrameBytes int
	// AcceptedFrameBytes, if it is larger, is what gRPC enforces instead. A server whose limits change
	// needs FrameCeiling: gRPC's limit is fixed, and a client may hear of a change before this node does.
	AcceptedFrameBytes int
	// MaxOpsPerFrame is how many operations of a frame are served as one batch;
	// a longer frame is served in several. Default 1024.
	MaxOpsPerFrame int
	// MaxInFlightOps and MaxInFlightBytes bound what one stream has in flight;
	// beyond them it is not read from. Bytes count requests until their groups
	// answered and answers until they were sent; so a stream may use twice
	// MaxInFlightBytes for a moment. Of either, one shard may use as much as it leaves
	// free, which is half when it is alone (see shardQuota). Defaults 8192, and 16 MiB
	// or two frames.
	MaxInFlightOps   int
	MaxInFlightBytes int
	// MaxClientMemory bounds the same bytes for all streams and unary calls together.
	// A stream may use an eighth of what is free, so streams slow down before the bound
	// is reached; at it callers are refused as Overloaded. Default 512 MiB, or two of
	// MaxInFlightBytes.
	MaxClientMemory int64
	// MaxStreams and MaxUnary bound open streams and unary calls in progress,
	// forwarded ones included; beyond them callers are refused as Overloaded.
	// Defaults 16384 and 4096.
	MaxStreams int
	MaxUnary   int
	// MaxScans bounds the scans in progress; beyond them they are refused as
	// Overloaded. Default 64, which is how many views the store has.
	MaxScans int
	// MaxWatches bounds the KV.Watch calls likewise. Default 4096.
	MaxWatches int
	// MaxNodeWatches and MaxStreamWatches bound the watches of the node and of one Watches.Stream,
	// however many shards they cover. Defaults 200,000 and 100,000.
	MaxNodeWatches   int
	MaxStreamWatches int
	// MaxLeaseBytes bounds the memory for cache leases. One stream may use an eighth of it, and gets
	// no further leases beyond that. Default 64 MiB.
	MaxLeaseBytes int64
}

func (l Limits) withDefaults() Limits {
	l.MaxKeyBytes = cmp.Or(l.MaxKeyBytes, 4096)
	l.MaxValueBytes = cmp.Or(l.MaxValueBytes, defaultValueBytes)
	l.MaxFrameBytes = cmp.Or(l.MaxFrameBytes, max(defaultFrameBytes, l.largestOp()))
	l.MaxOpsPerFrame = cmp.Or(l.MaxOpsPerFrame, 1024)
	l.MaxInFlightOps = cmp.Or(l.MaxInFlightOps, max(8192, 2*l.MaxOpsPerFrame))
	l.MaxInFlightBytes = cmp.Or(l.MaxInFlightBytes, max(16<<20, 2*l.MaxFrameBytes))
	l.MaxClientMemory = cmp.Or(l.MaxClientMemory, max(512<<20, 2*int64(l.MaxInFlightBytes)))
	l.MaxStreams = cmp.Or(l.MaxStreams, 16384)
	l.MaxUnary = cmp.Or(l.MaxUnary, 4096)
	l.MaxScans = cmp.Or(l.MaxScans, 64)
	l.MaxWatches = cmp.Or(l.MaxWatches, 4096)
	l.MaxNodeWatches = cmp.Or(l.MaxNodeWatches, 200_000)
	l.MaxStreamWatches = cmp.Or(l.MaxStreamWatches, 100_000)
	l.MaxLeaseBytes = cmp.Or(l.MaxLeaseBytes, 64<<20)
	return l
}

// largestOp is the size of a frame with one operation of the largest size.
func (l Limits) largestOp() int { return l.MaxKeyBytes + l.MaxValueBytes + frameSlack }

func (l Limits) validate(demand func(ok bool, format string, args ...any)) {
	for _, f := range []struct {
		name  string
		value int
	}{
		{"MaxKeyBytes", l.MaxKeyBytes}, {"MaxValueBytes", l.MaxValueBytes}, {"MaxFrameBytes", l.MaxFrameBytes},
		{"MaxOpsPerFrame", l.MaxOpsPerFrame}, {"MaxInFlightOps", l.MaxInFlightOps},
		{"MaxInFlightBytes", l.MaxInFlightBytes}, {"MaxStreams", l.MaxStreams}, {"MaxUnary", l.MaxUnary},
		{"MaxScans", l.MaxScans}, {"MaxWatches", l.MaxWatches},
		{"MaxNodeWatches", l.MaxNodeWatches}, {"MaxStreamWatches", l.MaxStreamWatches},
	} {
		demand(f.value > 0, "%s must be above 0, not %d", f.name, f.value)
	}
	demand(l.MaxValueBytes <= MaxValueCeiling, "MaxValueBytes is %d; the ceiling is %d", l.MaxValueBytes, MaxValueCeiling)
	demand(l.MaxFrameBytes >= l.largestOp(),
		"MaxFrameBytes is %d; one operation of the largest key and value needs %d", l.MaxFrameBytes, l.largestOp())
	demand(l.MaxOpsPerFrame <= l.MaxInFlightOps,
		"MaxOpsPerFrame is %d, above MaxInFlightOps, %d", l.MaxOpsPerFrame, l.MaxInFlightOps)
	demand(l.MaxInFlightBytes >= l.MaxFrameBytes,
		"MaxInFlightBytes is %d, below MaxFrameBytes, %d", l.MaxInFlightBytes, l.MaxFrameBytes)
	demand(l.MaxClientMemory >= int64(l.MaxInFlightBytes),
		"MaxClientMemory is %d, below MaxInFlightBytes, %d", l.MaxClientMemory, l.MaxInFlightBytes)
	// K2: whatever one frame writes to one shard must fit one Write.
	frame := l.MaxFrameBytes + l.MaxOpsPerFrame*opOverhead
	demand(frame <= replica.MaxWriteBytes,
		"a frame of MaxFrameBytes and MaxOpsPerFrame may need %d bytes in a log entry; at most %d fit",
		frame, replica.MaxWriteBytes)
}
