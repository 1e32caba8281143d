package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// maxVerifications bounds those that wait on one node at a time: each may hold a
// snapshot, which keeps old versions of keys on disk.
const maxVerifications = 16

// Verifier hashes replicas' states at the index of an OpVerify, for those who
// wait for it.
//
// Replicas can only be compared at one index, and writes go on meanwhile. So the
// leader proposes an entry that changes nothing; each replica's apply loop ends
// its batch with that entry and takes a snapshot. The snapshot is cheap; the hash
// is taken by the worker, one at a time on a node.
//
// Only who announced itself before the entry is applied gets a hash. An entry
// that is replayed after a restart finds nobody and costs nothing.
type Verifier struct {
	engine *storage.Engine
	runs   func(shardmap.ShardID) bool
	work   chan struct{} // capacity 1: look at the queue
	worker sync.WaitGroup

	mu struct {
		sync.Mutex
		open   map[verifyKey]*Verification
		queue  []*Verification // taken, not hashed yet
		closed bool
	}
}

type verifyKey struct {
	shard shardmap.ShardID
	id    state.VerifyID
}

// Verification is the wait for one replica's hash. Close must be called.
type Verification struct {
	owner  *Verifier
	key    verifyKey
	slots  state.Range
	ctx    context.Context // ends with Close and with the store
	cancel context.CancelFunc

	taken chan uint64
	done  chan Result
	rate  atomic.Uint64 // bytes per second; 0 for no limit

	// The rest belongs to the apply loop until it is queued, then to the worker.
	replica *applied.Replica
	index   uint64
	view    *pebble.Snapshot
	log     *logstore.Group
}

// Result is what became of a Verification.
type Result struct {
	Replica shardmap.ReplicaID
	Index   uint64
	state.Digest
	// Next is the slot after those that were hashed, and End the slot after the shard's last.
	Next, End shardmap.Slot
	// IndexDamage is what was wrong with the key index, which is being rebuilt. The digest is valid.
	IndexDamage error

	Err error // then there is no digest
}

// NewVerifier starts a verifier, which must be closed. runs reports whether the node has a running
// replica of a shard.
func NewVerifier(engine *storage.Engine, runs func(shardmap.ShardID) bool) *Verifier {
	v := &Verifier{engine: engine, runs: runs, work: make(chan struct{}, 1)}
	v.mu.open = make(map[verifyKey]*Verification)
	v.worker.Go(v.run)
	return v
}

// Expect begins to wait for the OpVerify with this id in the local replica
// of the shard. Errors: Invalid without a replica here, Overloaded when too many
// wait, Conflict when somebody waits for the same, Closed.
func (v *Verifier) Expect(shard shardmap.ShardID, id state.VerifyID) (*Verification, error) {
	return v.ExpectRange(shard, id, state.Range{})
}

// ExpectRange is Expect for some of the shard's slots. The entry does not name them, so
// the caller must ask all replicas for the same range.
func (v *Verifier) ExpectRange(shard shardmap.ShardID, id state.VerifyID, slots state.Range) (*Verification, error) {
	if !v.runs(shard) {
		return nil, kverr.New(kverr.Invalid, "this node holds no replica of shard %d", shard)
	}
	w := &Verification{owner: v, key: verifyKey{shard, id}, slots: slots, taken: make(chan uint64, 1), done: make(chan Result, 1)}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case v.mu.closed:
		return nil, kverr.New(kverr.Closed, "raftstore: the store is stopped")
	case v.mu.open[w.key] != nil:
		return nil, kverr.New(kverr.Conflict, "shard %d: a verification with this id is in progress", shard)
	case len(v.mu.open) >= maxVerifications:
		return nil, &kverr.Error{Kind: kverr.Overloaded, RetryAfter: admission.QueueRetry,
			Message: fmt.Sprintf("this node has reached its limit of %d concurrent verifications", len(v.mu.open))}
	}
	v.mu.open[w.key] = w
	return w, nil
}

// Limit slows the reading of the replica to a number of bytes per second; 0 means no limit.
func (w *Verification) Limit(bytesPerSecond uint64) { w.rate.Store(bytesPerSecond) }

// Taken delivers the index once the state was taken there.
func (w *Verification) Taken() <-chan uint64 { return w.taken }

// Done delivers the outcome.
func (w *Verification) Done() <-chan Result { return w.done }

// Close ends the wait, and the hashing if it is under way.
func (w *Verification) Close() {
	w.cancel()
	w.owner.mu.Lock()
	defer w.owner.mu.Unlock()
	delete(w.owner.mu.open, w.key)
}

// Take takes a replica's state for those who wait for one of ids. The apply loop calls
// it right after the batch that ends with their entry.
func (v *Verifier) Take(of *applied.Replica, index uint64, ids []state.VerifyID) {
	for _, id := range ids {
		v.mu.Lock()
		w := v.mu.open[verifyKey{of.Shard(), id}]
		if w == nil || w.replica != nil || v.mu.closed { // an id's first entry counts
			v.mu.Unlock()
			continue
		}
		w.replica = of
		v.mu.Unlock()

		w.index, w.view = index, v.engine.State().NewSnapshot()
		w.log = v.engine.Log().Group(uint64(of.Shard()))
		w.taken <- index
		v.mu.Lock()
		v.mu.queue = append(v.mu.queue, w)
		v.mu.Unlock()
		wake.Up(v.work)
	}
}

func (v *Verifier) run() {
	for range v.work {
		for {
			w := v.next()
			if w == nil {
				break
			}
			w.done <- w.hash()
		}
	}
}

func (v *Verifier) next() *Verification {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.mu.queue) == 0 {
		return nil
	}
	i := max(slices.IndexFunc(v.mu.queue, (*Verification).urgent), 0)
	w := v.mu.queue[i]
	v.mu.queue = slices.Delete(v.mu.queue, i, i+1)
	return w
}

// hash sums up the view and closes it. What an excise removes is gone from
// snapshots too, so the applied position is read again after the sum: where it
// still is the entry's, the sum's own iterator was opened before any excise.
func (w *Verification) hash() Result {
	out := Result{Replica: w.replica.ID(), Index: w.index}
	view := statedb.Read(w.view)
	arc := w.replica.Record().Arc
	rec, found, err := state.ReadRecord(view, arc.From)
	if err == nil && found {
		err = w.sum(rec.Arc, &out)
	}
	var applied state.AppliedState
	if err == nil {
		applied, found, err = state.LoadApplied(view, arc.From)
	}
	switch {
	case err != nil:
		err = fmt.Errorf("shard %d: verify: %w", w.key.shard, err)
	case !found || applied.Index != w.index:
		err = kverr.New(kverr.Unavailable, "shard %d: the replica's state was replaced during verification; try again", w.key.shard)
	}
	if e := w.view.Close(); err == nil && e != nil {
		err = fmt.Errorf("shard %d: verify: %w", w.key.shard, e)
	}
	if err == nil && w.slots.From <= arc.From {
		err = w.checkLog()
	}
	if err != nil {
		out.Digest, out.Err = state.Digest{}, err
	}
	return out
}

// checkLog reads the replica's log, once for all its ranges, so that a damaged entry is dropped before a
// follower needs it (LS5). Such damage leaves the digest valid.
func (w *Verification) checkLog() error {
	if err := w.log.Check(0, w.index, w.newPace()); err != nil {
		return fmt.Errorf("shard %d: verify the log: %w", w.key.shard, err)
	}
	return nil
}

// sum hashes the wanted slots of the shard's arc, and checks the key index in the same pass.
func (w *Verification) sum(arc shardmap.Arc, out *Result) error {
	check := keyindex.NewCheck(w.view)
	if w.urgent() { // an operator waits for it
		check.Sample(uint64(w.key.id[0]))
	}
	digest, next, err := state.SumRange(pacedReader{statedb.Read(w.view), w, check}, arc, w.slots)
	indexErr := check.Close()
	if storage.Damaged(indexErr) {
		w.owner.engine.Index().Rebuild(indexErr)
		out.IndexDamage, indexErr = indexErr, nil
	}
	out.Digest, out.Next, out.End = digest, next, arc.To
	return errors.Join(err, indexErr)
}

// pacedReader limits the rate of a verification's scan, and ends the scan when nobody waits for it.
// Without a limit it yields to clients. It has the keys checked against the key index.
type pacedReader struct {
	statedb.Reader
	of    *Verification
	index *keyindex.Check
}

// paceBytes is how much is read between two pauses.
const paceBytes = 64 << 10

// Scan implements state.Reader.
func (r pacedReader) Scan(from, to []byte, fn func(k, v []byte) error) error {
	pace := r.of.newPace()
	return r.Reader.Scan(from, to, func(k, v []byte) error {
		if err := pace(len(k) + len(v)); err != nil {
			return err
		}
		r.index.Key(k, len(v))
		return fn(k, v)
	})
}

// newPace returns a function that is told of the bytes that were read. It pauses when that is due, and
// fails when nobody waits for the verification.
func (w *Verification) newPace() func(bytes int) error {
	read, since, pacer := 0, time.Now(), w.owner.engine.Budget().NewPacer(bulk.Verify, 1)
	return func(bytes int) error {
		if read == 0 && w.ctx.Err() != nil {
			return kverr.New(kverr.Closed, "the verification was cancelled")
		}
		if read += bytes; read >= paceBytes {
			// A background verification must not hold up one that an operator waits for.
			if rate := w.rate.Load(); rate > 0 && !w.owner.hasUrgent() {
				// The time spent reading counts, or the scan would stay well below the rate.
				pause := time.Duration(uint64(read)*uint64(time.Second)/rate) - time.Since(since)
				_ = clock.Sleep(w.ctx, pause) // the next call checks the context
			} else {
				pacer.Rest(w.ctx, time.Since(since))
			}
			read, since = 0, time.Now()
		}
		return nil
	}
}

// hasUrgent reports whether a verification without a rate limit is waiting.
func (v *Verifier) hasUrgent() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.ContainsFunc(v.mu.queue, (*Verification).urgent)
}

func (w *Verification) urgent() bool { return w.rate.Load() == 0 }

// Close ends all that wait. No apply loop runs any more; the state database is
// still open, since snapshots must be closed before it is.
func (v *Verifier) Close() {
	v.mu.Lock()
	v.mu.closed = true
	for _, w := range v.mu.open {
		w.cancel()
		if w.replica == nil {
			w.done <- Result{Err: kverr.New(kverr.Closed, "shard %d: the node is stopping", w.key.shard)}
		}
	}
	close(v.work) // what is queued is still run, and ends at once
	v.mu.Unlock()
	v.worker.Wait()
}
