package history

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure a Store. All but Purged are required. The functions are called often, and must not block.
type Options struct {
	FS  vfs.FS
	Dir string
	// Limits returns the current limits.
	Limits func() Limits
	// Now returns a lower bound of the shard time of some slots in microseconds.
	Now func(shardmap.Arc) uint64
	// Purged returns the latest purge.
	Purged func() shardmap.PurgeFloors
	Logger *slog.Logger
}

// Store is the history files of a node. It is safe for concurrent use.
type Store struct {
	opts  Options
	dir   directory
	files catalog
	queue *queue
	jobs  chan func(*recorder)

	life    context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	recording   atomic.Bool   // according to the latest limits
	evictedUpTo atomic.Uint64 // there was no room for the changes up to this version
	lostUpTo    atomic.Uint64 // see MarkLost
	shed        atomic.Bool   // the latest eviction was by Shed
	problem     atomic.Pointer[problem]

	written, read, evicted, failures, damaged atomic.Uint64
}

// Open loads the indexes of the files in a directory. Damaged files do not make it fail.
func Open(o Options) (*Store, error) {
	s := &Store{opts: o, dir: directory{fs: o.FS, path: o.Dir}, queue: newQueue(), jobs: make(chan func(*recorder))}
	numbers, err := s.dir.list()
	if err == nil {
		err = s.loadLostMark()
	}
	if err != nil {
		return nil, fmt.Errorf("list the history files in %s: %w", o.Dir, err)
	}
	r := &recorder{Store: s, writers: make(map[shardmap.Arc]*writer)}
	for _, number := range numbers {
		if err := r.load(number); err != nil {
			return nil, fmt.Errorf("open a history file: %w; make it readable, or delete it", err)
		}
		r.inherited = number
	}
	s.dir.last.Store(r.inherited)
	s.life, s.stop = context.WithCancel(context.Background())
	s.running.Go(r.run)
	return s, nil
}

// Close syncs and completes the files. Append must not be called during or after it.
func (s *Store) Close() {
	s.stop()
	s.running.Wait()
}

// Recording reports whether the limits leave room for any history.
func (s *Store) Recording() bool { return s.recording.Load() || s.limits().records() }

// Append records that the entries are all changes of a span. They must not be changed afterwards. It
// waits only if the disk is far behind.
func (s *Store) Append(span Span, entries []changes.Entry) {
	if span.UpTo <= s.purged(span.Slots) { // an old log is being replayed
		return
	}
	if s.lostUpTo.Load() <= span.After && span.After < span.UpTo && s.Recording() {
		s.queue.push(span, entries)
	}
}

// Sync makes all that was appended durable (HF2). If the disk fails, the result is a gap.
func (s *Store) Sync() {
	err := s.do(context.Background(), func(r *recorder) error {
		r.sync()
		return nil
	})
	if err != nil { // Close syncs too
		s.running.Wait()
	}
}

// do runs a job on the recorder's goroutine.
func (s *Store) do(ctx context.Context, job func(*recorder) error) error {
	done := make(chan error, 1)
	select {
	case s.jobs <- func(r *recorder) { done <- job(r) }:
	case <-s.life.Done():
		return kverr.New(kverr.Unavailable, "the history files are closed because the node is stopping")
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Stats are the figures of a Store.
type Stats struct {
	Bytes  int64
	Files  int
	Limits Limits
	// Written, Read and Evicted count bytes since the start.
	Written, Read, Evicted uint64
	// Failures counts failed operations on files, and Damaged the files in which a read found damage.
	Failures, Damaged uint64
	// Problem is the latest of these errors, if it is recent.
	Problem error
	// EvictedUpTo is the highest version for which there was no room. Shed says that the disk lacked
	// it, whatever the limits.
	EvictedUpTo uint64
	Shed        bool
}

// Stats reads the figures one by one, not as of one moment.
func (s *Store) Stats() Stats {
	return Stats{
		Bytes: s.files.bytes.Load(), Files: s.files.count(), Limits: s.limits(),
		Written: s.written.Load(), Read: s.read.Load(), Evicted: s.evicted.Load(),
		Failures: s.failures.Load(), Damaged: s.damaged.Load(),
		Problem: s.problem.Load().recent(), EvictedUpTo: s.evictedUpTo.Load(), Shed: s.shed.Load(),
	}
}

// problemLasts is how long an error appears in Stats.
const problemLasts = 10 * time.Minute

type problem struct {
	err error
	at  time.Time
}

func (p *problem) recent() error {
	if p == nil || time.Since(p.at) >= problemLasts {
		return nil
	}
	return p.err
}
