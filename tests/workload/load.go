package workload

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/history"
)

// Load is one workload that runs in the background of a test and keeps its history in memory.
type Load struct {
	history.Recorder
	Began time.Time // the times in the history count from here

	stop   func()
	writes atomic.Int64
}

// Start runs a workload on a client until Stop. The history does not say which shard a key was in.
func Start(work Workload, c *client.Client, seed uint64, think Span, timeout time.Duration) *Load {
	l := &Load{Began: time.Now()}
	w := &World{
		Clients: []*client.Client{c}, Cached: c, Seed: seed, Think: think, Timeout: timeout, Record: l.record,
		Now:     func() time.Duration { return time.Since(l.Began) },
		ShardOf: func(string) shardmap.ShardID { return 0 },
	}
	var running sync.WaitGroup
	stop := make(chan struct{})
	running.Go(func() { work.Work(w, stop) })
	l.stop = sync.OnceFunc(func() { close(stop); running.Wait() })
	return l
}

func (l *Load) record(op history.Op) {
	l.Add(op)
	if op.Writes() && op.Outcome == history.Done {
		l.writes.Add(1)
	}
}

// Stop returns when all calls have ended. It may be called repeatedly.
func (l *Load) Stop() { l.stop() }

// Writes counts the acknowledged writes.
func (l *Load) Writes() int64 { return l.writes.Load() }

// Failed returns an error if any call has failed.
func (l *Load) Failed() error {
	var failed []history.Op
	for _, op := range l.Ops() {
		if op.Outcome != history.Done {
			failed = append(failed, op)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return fmt.Errorf("%d calls failed, beginning with: %v", len(failed), &failed[0])
}
