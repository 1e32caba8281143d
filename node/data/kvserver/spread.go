package kvserver

import (
	"math"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// This file tells clients when to spread their gets over followers, and how a follower takes such gets
// (docs/design/reads.md).

const (
	// A node is busy from busyFrom of its CPU time, until it falls below busyUntil. Spreading takes up to
	// two thirds of the load away, which must not end it at once.
	busyFrom  = 0.7
	busyUntil = 0.3

	// maxLag is how long a follower may keep a client's read waiting (R7). It covers a few periods
	// of a CPU quota. The client measures its followers, and avoids those that are slow by less than this.
	maxLag = 250 * time.Millisecond
	// localMaxLag is the same for a spread get that the node would otherwise forward. Nobody compares the two
	// ways, so the local replica must be hardly any slower.
	localMaxLag = 10 * time.Millisecond
)

// MaySpread reports whether an operation is a get that a follower can serve as the leader would.
func MaySpread(op *kvv1.Operation) bool {
	plain := isRead(op) && (len(op.Value) == 0 || inNamespace(op.Key)) && !op.WantLease && op.RenewsReservation == 0
	return plain && op.Level <= kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE && !op.AnyReplica
}

func inNamespace(key []byte) bool {
	db, _ := database.Split(key)
	return db == database.Namespaces
}

func spreadSpec(in requestBatch) replica.ReadSpec {
	if in.onStream() {
		return replica.ReadSpec{Spread: true, MaxLag: maxLag}
	}
	return replica.ReadSpec{Spread: true, MaxLag: localMaxLag}
}

func (in *requestBatch) onStream() bool {
	_, isStream := in.responder.(*stream)
	return isStream
}

// nodeLoad is what a node tells its clients about its load.
type nodeLoad struct {
	spreadGets atomic.Uint64 // all that clients have sent
	ledScans   atomic.Uint64 // those of Ranges.Scan for which the node has led all shards
	rate       atomic.Uint32
	busy       atomic.Bool

	// These belong to the caller of ObserveLoad.
	observedAt time.Time
	requests   uint64
}

// ObserveLoad takes the share of its CPU time that the node has used since the previous call. Only one
// goroutine may call it.
func (s *Server) ObserveLoad(now time.Time, cpuShare float64) {
	// The part is read first, so that it never exceeds the whole.
	spread := s.load.spreadGets.Load()
	s.load.observe(now, s.counters.reads.Load()+s.counters.writes.Load()+s.load.ledScans.Load()-spread, cpuShare)
}

func (l *nodeLoad) observe(now time.Time, requests uint64, cpuShare float64) {
	if !l.observedAt.IsZero() {
		added := max(float64(requests)-float64(l.requests), 0)
		l.rate.Store(uint32(min(added/now.Sub(l.observedAt).Seconds(), math.MaxUint32)))
	}
	l.observedAt = now
	l.requests = requests
	l.busy.Store(cpuShare >= busyFrom || l.busy.Load() && cpuShare >= busyUntil)
}

// report adds the load to a frame that is sent anyway, so a change costs no message.
func (l *nodeLoad) report(frame *kvv1.ServerFrame) {
	frame.RequestRate = l.rate.Load()
	frame.Busy = l.busy.Load()
}

// reportScan counts a scan, and adds the load to its first page. A client that only scans gets no frames.
func (l *nodeLoad) reportScan(first *kvv1.NodeScanPage) {
	if first.GetServed().GetServedBy() == kvv1.ServedBy_SERVED_BY_LEADER {
		l.ledScans.Add(1)
	}
	first.RequestRate = l.rate.Load()
	first.Busy = l.busy.Load()
}
