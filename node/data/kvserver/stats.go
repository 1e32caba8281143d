package kvserver

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/histogram"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file has the figures of the service.

// Op is a kind of operation in the figures.
type Op uint8

// The kinds of operation that are told apart.
const (
	OpGet Op = iota
	OpPut
	OpDelete
	OpAdd
	OpExpire
	OpTxn
	OpCollection
	OpUnknown // of a newer client; always refused
	numOps
)

func (op Op) String() string {
	return [...]string{"get", "put", "delete", "add", "expire", "txn", "collection", "unknown"}[op]
}

func opOf(kind kvv1.OperationKind) Op {
	switch kind {
	case kvv1.OperationKind_OPERATION_KIND_GET:
		return OpGet
	case kvv1.OperationKind_OPERATION_KIND_PUT:
		return OpPut
	case kvv1.OperationKind_OPERATION_KIND_DELETE:
		return OpDelete
	case kvv1.OperationKind_OPERATION_KIND_ADD:
		return OpAdd
	case kvv1.OperationKind_OPERATION_KIND_EXPIRE:
		return OpExpire
	case kvv1.OperationKind_OPERATION_KIND_TXN:
		return OpTxn
	case kindCollection:
		return OpCollection
	}
	return OpUnknown
}

// numResults is one for each kverr.Kind; kverr.None is success.
const numResults = 27

// measures count answers where they are made: once per batch for what went well,
// once per operation for what did not.
type measures struct {
	results [numOps][numResults]atomic.Uint64
	// All writes of a batch take one way and one time.
	reads, writes, failures histogram.Histogram
	batches, answered       atomic.Uint64
}

// failed counts an operation that was refused.
func (m *measures) failed(op Op, kind kvv1.ErrorKind) {
	if kind < 0 || int(kind) >= numResults {
		kind = kvv1.ErrorKind(kverr.Internal)
	}
	m.results[op][kind].Add(1)
}

// took counts the times of a batch's operations, of which some failed, and returns that time.
func (m *measures) took(ok *histogram.Histogram, arrived time.Time, all, failed int) time.Duration {
	took := time.Since(arrived)
	if all > failed {
		ok.Observe(took, uint64(all-failed))
	}
	if failed > 0 {
		m.failures.Observe(took, uint64(failed))
	}
	return took
}

// OpCount is how often an operation was answered in some way.
type OpCount struct {
	Op     Op
	Result kverr.Kind // kverr.None is success
	Count  uint64
}

// Latencies are the times from a frame's arrival to its answer's being ready to
// send.
type Latencies struct {
	Reads, Writes histogram.Snapshot // that went well
	Failures      histogram.Snapshot // operations of any kind that did not
}

// alwaysShown are the kinds of answer whose totals are shown from the start, so that the
// first one already shows as a rise: errors that trouble causes. Others, which come from
// mistakes of callers, are shown once there was one: that keeps the number of series low.
var alwaysShown = map[kverr.Kind]bool{
	kverr.None: true, kverr.NotLeader: true, kverr.Unavailable: true, kverr.Overloaded: true,
	kverr.OutcomeUnknown: true, kverr.Deadline: true, kverr.NoSpace: true, kverr.Internal: true,
}

// Results are the totals of the kinds of answer that are always shown or have occurred.
func (s *Server) Results() []OpCount {
	counts := make([]OpCount, 0, numOps*numResults)
	for op := range numOps {
		for kind := range kverr.Kind(numResults) {
			n := s.measures.results[op][kind].Load()
			if n > 0 || op != OpUnknown && alwaysShown[kind] {
				counts = append(counts, OpCount{op, kind, n})
			}
		}
	}
	return counts
}

// Latencies returns the totals.
func (s *Server) Latencies() Latencies {
	m := &s.measures
	return Latencies{Reads: m.reads.Snapshot(), Writes: m.writes.Snapshot(), Failures: m.failures.Snapshot()}
}

// InFlight is what clients have under way here now.
type InFlight struct {
	Streams    int
	Unary      int // calls, forwarded ones included
	Scans      int
	Watches    int // once for each shard that a watch covers
	Operations int // of streams, until their answers were handed to gRPC
	// Batches are the reads or the writes of one frame for one shard that its group
	// has not answered.
	Batches uint64
	// RequestBytes are those of operations that groups have not answered,
	// AnswerBytes those of answers not handed to gRPC.
	RequestBytes, AnswerBytes int
	// MemoryInUse is both, and what unary calls use.
	MemoryInUse int
}

// InFlight adds up all streams. They are asked one by one.
func (s *Server) InFlight() InFlight {
	s.mu.Lock()
	f := InFlight{Streams: len(s.mu.streams), Unary: s.mu.unary, Scans: s.mu.serverStreams[scanStream] + s.mu.serverStreams[pacedScanStream], Watches: s.hub.Stats().Pieces, MemoryInUse: s.MemoryInUse()}
	streams := slices.Collect(maps.Keys(s.mu.streams))
	s.mu.Unlock()
	for _, st := range streams {
		ops, requests, answers := st.outbox.inFlight()
		f.Operations += ops
		f.RequestBytes += requests
		f.AnswerBytes += answers
	}
	answered := s.measures.answered.Load() // first, or a batch could be answered before it was counted
	f.Batches = s.measures.batches.Load() - answered
	return f
}

// Counters are running totals since the start, and the streams open now.
type Counters struct {
	Frames           uint64 // client frames, unary calls included
	Operations       uint64 // in them
	Reads            uint64 // of those, handed to a local group
	SpreadGets       uint64 // of those, sent by clients to relieve a leader
	Writes           uint64 // of those, handed to a local group
	Overloaded       uint64 // operations, calls and streams refused as Overloaded
	Forwarded        uint64 // unary operations sent to another node
	Stalled          uint64 // streams cut because the client did not read
	RefusedForMemory uint64 // of one frame for one shard, and calls, refused for MaxClientMemory
	Evictions        uint64 // times that memory was taken from a slow client, on any port
	ValuesDropped    uint64 // of Overloaded: reads whose value was dropped for want of room in the stream
	Streams          int

	Scans                uint64 // begun
	ScansFailed          uint64 // ended with an error other than a redirect
	ScanItems            uint64 // keys sent
	ScanBytes            uint64 // of keys and values sent
	ScanSeeks            uint64 // of scans that came to their end
	ScanExamined         uint64 // likewise: keys looked at
	ServerStreamsStalled uint64 // scans and watches cut because the client did not read

	Watches          uint64 // begun
	WatchesCompacted uint64 // ended, or refused, because the changes are not remembered
	WatchesCutOff    uint64 // ended because the replica did not know whether it is cut off
	WatchChanges     uint64 // sent
	WatchBytes       uint64
}

type counters struct {
	frames, operations, reads, writes, overloaded, forwarded, stalled, valuesDropped atomic.Uint64

	serverStreams                                              [numStreamKinds]atomic.Uint64
	sharedWatchesStarted, watchChanges, watchBytes             atomic.Uint64
	serverStreamsStalled                                       atomic.Uint64
	scansFailed, scanItems, scanBytes, scanSeeks, scanExamined atomic.Uint64
}

// Counters returns the totals. They are read one by one, not as of one moment.
func (s *Server) Counters() Counters {
	s.mu.Lock()
	streams := len(s.mu.streams)
	s.mu.Unlock()
	c, hub := &s.counters, s.hub.Stats()
	return Counters{
		Frames: c.frames.Load(), Operations: c.operations.Load(), Reads: c.reads.Load(), Writes: c.writes.Load(),
		SpreadGets: s.load.spreadGets.Load(),
		Overloaded: c.overloaded.Load(), Forwarded: c.forwarded.Load(), Stalled: c.stalled.Load(), ValuesDropped: c.valuesDropped.Load(),
		RefusedForMemory: s.refusedForMemory.Load(), Evictions: s.memory.Evictions(), Streams: streams,
		Scans: c.serverStreams[scanStream].Load(), ScansFailed: c.scansFailed.Load(), ScanItems: c.scanItems.Load(), ScanBytes: c.scanBytes.Load(),
		ScanSeeks: c.scanSeeks.Load(), ScanExamined: c.scanExamined.Load(), ServerStreamsStalled: c.serverStreamsStalled.Load(),
		Watches: c.serverStreams[watchStream].Load() + c.sharedWatchesStarted.Load(), WatchesCompacted: hub.Compacted, WatchesCutOff: hub.CutOff,
		WatchChanges: c.watchChanges.Load(), WatchBytes: c.watchBytes.Load(),
	}
}

// OpenWatches is InFlight().Watches, without the cost of visiting every stream.
func (s *Server) OpenWatches() int { return s.hub.Stats().Pieces }
