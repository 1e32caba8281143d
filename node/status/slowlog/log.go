package slowlog

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Capacity is how many requests a log keeps. With keys of the largest size they take 2 MiB, which
// also fits into one response.
const Capacity = 512

// Log holds the newest slow requests. It is safe for concurrent use.
type Log struct {
	threshold atomic.Int64

	mu struct {
		sync.Mutex
		ring  []kvserver.SlowRequest // allocated by the first request; each slot reuses the memory of its key
		added uint64
	}
}

var _ kvserver.SlowLog = (*Log)(nil)

// New returns a log of the requests that take at least threshold. Zero disables it.
func New(threshold time.Duration) *Log {
	l := new(Log)
	l.SetThreshold(threshold)
	return l
}

// SetThreshold changes the threshold and keeps the requests that are already in the log.
func (l *Log) SetThreshold(threshold time.Duration) { l.threshold.Store(int64(threshold)) }

// Threshold returns the time from which a request is slow, or zero if the log is disabled.
func (l *Log) Threshold() time.Duration { return time.Duration(l.threshold.Load()) }

// IsSlow reports whether a request that took so long belongs in the log.
func (l *Log) IsSlow(took time.Duration) bool {
	threshold := l.Threshold()
	return threshold > 0 && took >= threshold
}

// Add copies a request for which IsSlow was true into the log, replacing the oldest one.
func (l *Log) Add(r kvserver.SlowRequest) {
	key := r.Key[:min(len(r.Key), state.MaxKeyBytes)]
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.ring == nil {
		l.mu.ring = make([]kvserver.SlowRequest, Capacity)
	}
	slot := &l.mu.ring[l.mu.added%Capacity]
	l.mu.added++
	buffer := slot.Key[:0]
	if cap(buffer) < len(key) {
		buffer = nil // growing it could double it beyond the largest key
	}
	r.Key = append(buffer, key...)
	*slot = r
}

// Newest returns up to limit requests as those of a node, newest first. A limit of zero means
// DefaultLimit.
func (l *Log) Newest(node shardmap.Node, limit uint32) []*adminv1.SlowRequest {
	var requests []*adminv1.SlowRequest
	for _, r := range l.copyNewest(effectiveLimit(limit)) {
		pb := &adminv1.SlowRequest{
			UnixUs: r.UnixMicros, NodeId: string(node.ID), NodeName: node.Name, Shard: uint64(r.Shard),
			Operation: r.Operation, Command: r.Command, Key: r.Key, Operations: uint32(r.Operations), Timing: r.Timing.Proto(),
		}
		if r.Error != kverr.None {
			pb.Error = r.Error.String()
		}
		requests = append(requests, pb)
	}
	return requests
}

func (l *Log) copyNewest(limit int) []kvserver.SlowRequest {
	requests := make([]kvserver.SlowRequest, 0, limit)
	l.mu.Lock()
	defer l.mu.Unlock()
	for age := range min(l.mu.added, uint64(limit)) {
		r := l.mu.ring[(l.mu.added-1-age)%Capacity]
		r.Key = bytes.Clone(r.Key)
		requests = append(requests, r)
	}
	return requests
}
