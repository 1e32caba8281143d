package history

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// limitsEvery is how often an idle recorder applies the limits.
	limitsEvery = time.Second
	// warnEvery bounds the warnings about a disk that keeps failing.
	warnEvery = time.Minute
	// maxBufferBytes is the largest frame buffer that is kept for reuse.
	maxBufferBytes = 2 << 20
)

// recorder is the state of the goroutine that changes the files.
type recorder struct {
	*Store
	writers   map[shardmap.Arc]*writer
	buffer    []byte
	created   bool   // the directory has a new name that is not synced
	inherited uint64 // the files up to this number are from before the start
	warned    time.Time

	expired    time.Time // when files were last deleted for their age
	evictedFor int64     // the size limit that evictedUpTo is the result of
	overLimit  bool      // by so much that the ticks evict the excess
	undeleted  []uint64  // files that have left the catalog, but not yet the disk
}

func (r *recorder) run() {
	tick := time.NewTicker(limitsEvery)
	defer tick.Stop()
	for {
		select {
		case <-r.queue.filled:
			r.writeReady()
		case job := <-r.jobs:
			job(r)
		case now := <-tick.C:
			r.tick(now)
		case <-r.life.Done():
			r.sync()
			for _, w := range r.writers {
				r.seal(w)
			}
			return
		}
	}
}

func (r *recorder) writeAll() {
	r.queue.finishAll()
	r.writeReady()
}

func (r *recorder) writeReady() {
	for _, b := range r.queue.peek() {
		limits := r.limits()
		if limits.records() {
			r.write(b, limits)
		}
		r.queue.pop()
		if !r.overLimit {
			r.evict(limits)
		}
	}
}

func (r *recorder) write(b *batch, limits Limits) {
	w, err := r.writerFor(b.Span)
	if err != nil {
		r.check(err)
		return
	}
	before := w.bytes
	r.buffer, err = w.append(r.buffer, b.entries, b.UpTo)
	r.check(err)
	r.written.Add(uint64(w.bytes - before))
	if cap(r.buffer) > maxBufferBytes {
		r.buffer = nil
	}
	switch {
	case len(w.blocks) == 0:
		r.remove(w.file())
	case err != nil || w.bytes >= limits.fileBytes(len(r.writers)):
		r.seal(w)
	default:
		r.files.put(w.file())
	}
}

// writerFor returns the writer whose file a span continues, and otherwise starts a file.
func (r *recorder) writerFor(span Span) (*writer, error) {
	if w := r.writers[span.Slots]; w != nil && span.follows(w.Span) {
		return w, nil
	}
	for _, w := range r.writers {
		if w.Slots.Overlaps(span.Slots) {
			r.seal(w)
		}
	}
	// A node that keeps crashing would otherwise fill its history with copies of what it replays.
	replayed := func(f *file) bool {
		return f.number <= r.inherited && f.After >= span.After && intersection(f.Slots, span.Slots) == f.Slots
	}
	for _, f := range r.files.where(replayed) {
		r.remove(f)
	}
	w, err := r.newWriter(span)
	if err == nil {
		r.writers[span.Slots], r.created = w, true
	}
	return w, err
}

// writerOf returns nil if the file is complete.
func (r *recorder) writerOf(f *file) *writer {
	if w := r.writers[f.Slots]; w != nil && w.number == f.number {
		return w
	}
	return nil
}

func (r *recorder) seal(w *writer) {
	delete(r.writers, w.Slots)
	f, err := w.seal(&r.dir)
	r.check(err)
	r.files.put(f)
}

func (r *recorder) sync() {
	r.writeAll()
	writers := slices.Collect(maps.Values(r.writers))
	for i, err := range fanout.Map(fanout.Bounded, writers, (*writer).sync) {
		if err != nil { // the file may have a hole, behind which nothing could be read
			r.check(err)
			r.seal(writers[i])
		}
	}
	if r.created {
		err := r.dir.sync()
		r.check(err)
		r.created = err != nil
	}
}

// load adds a file that was found at the start. Those that a crash interrupted have no index.
func (r *recorder) load(number uint64) error {
	f, err := r.dir.load(number)
	if err == nil {
		r.files.put(f)
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		r.opts.Logger.Info("rebuilding the index of a history file", "file", r.dir.name(number, logSuffix), "reason", err)
	}
	return r.reindex(number)
}

// repair stops using a file from its first damaged frame on. A read up to offset end has failed.
func (r *recorder) repair(number uint64, end int64, cause error) {
	f := r.files.get(number)
	if f == nil || f.end() < end { // it was deleted or repaired during the read
		return
	}
	r.damaged.Add(1)
	r.problem.Store(&problem{cause, time.Now()})
	r.opts.Logger.Warn("a history file is damaged; the lost part is fetched if another replica has it",
		"file", r.dir.name(number, logSuffix), "span", f.Span, "err", cause)
	if w := r.writerOf(f); w != nil {
		r.seal(w)
	}
	r.check(r.reindex(number))
}

// reindex keeps what is valid of a file. It fails only if the file cannot be opened.
func (r *recorder) reindex(number uint64) error {
	contents, err := r.dir.readAll(r.dir.name(number, logSuffix))
	if err != nil && !isDamage(err) {
		return err
	}
	r.check(ignoreMissing(err))
	f := &file{scan(contents), number, int64(len(contents))}
	if len(f.blocks) == 0 {
		r.remove(f)
		return nil
	}
	r.check(r.dir.saveIndex(f))
	r.files.put(f)
	return nil
}

// check reports a failure. It costs history, but must not stop the node.
func (r *recorder) check(err error) {
	if err == nil {
		return
	}
	failures := r.failures.Add(1)
	r.problem.Store(&problem{err, time.Now()})
	if time.Since(r.warned) >= warnEvery {
		r.warned = time.Now()
		r.opts.Logger.Warn("could not update the history files; check the disk, since watches may not be able to resume on this node",
			"dir", r.dir.path, "failures", failures, "err", err)
	}
}
