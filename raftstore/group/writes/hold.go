package writes

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// Hold is a pause of a shard's writes at its leader, and the shard as it is then. Several of them make
// a cut, see docs/design/backups.md.
type Hold struct {
	writer  *Writer
	limit   time.Duration
	begun   chan error    // capacity 1: the writes rest, or why not
	done    chan struct{} // closed by release
	release func()        // lets the writes go on

	// Set before begun says nil.
	leads *role.Leadership
	View  *snapshot.ShardSnapshot
	// Now is the shard time of the view. The keys that transactions had locked then expire late.
	Now    uint64
	Locked map[string]bool
}

// Shard returns the shard whose writes were paused.
func (h *Hold) Shard() shardmap.ShardID { return h.writer.shard }

// Term returns the term of the leadership that paused them.
func (h *Hold) Term() uint64 { return h.leads.Term }

// Hold has the shard's writes rest, for at most limit, and takes a view behind the last one.
func (w *Writer) Hold(ctx context.Context, limit time.Duration) (*Hold, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	h := &Hold{writer: w, limit: limit, begun: make(chan error, 1), done: make(chan struct{})}
	h.release = sync.OnceFunc(func() { close(h.done) })
	select {
	case w.holds <- h:
		if err := <-h.begun; err != nil { // limit bounds it
			return nil, err
		}
		return h, nil
	case <-w.closing:
		return nil, w.role.NotServing()
	case <-ctx.Done():
		return nil, kverr.New(kverr.Unavailable, "shard %d: could not pause writes within %s", w.shard, limit)
	}
}

// rest proposes nothing until h is released or late, or the leadership ends. The proposer calls it.
func (w *Writer) rest(t *role.Leadership, h *Hold) {
	late := time.NewTimer(h.limit)
	defer late.Stop()
	for {
		if entries, _ := w.proposals.InFlight(t.Term); entries == 0 {
			break
		}
		select {
		case <-w.proposals.left:
		case <-late.C:
			h.begun <- kverr.New(kverr.Unavailable, "shard %d: in-flight writes did not finish within %s", w.shard, h.limit)
			return
		case <-t.Done():
			h.begun <- w.role.NotServing()
			return
		}
	}
	epoch := w.applied.Record().ArcEpoch
	if w.applied.Locks().Resolving() { // TX6
		h.begun <- kverr.New(kverr.Unavailable, "shard %d: a committed transaction is not yet applied in all its shards", w.shard)
		return
	}
	view, err := w.applied.OpenSnapshot()
	if err == nil && view.Record().ArcEpoch != epoch { // a merge may have brought in a committed record
		_ = view.Close()
		err = kverr.New(kverr.Unavailable, "shard %d: it was split or merged while its writes were being paused", w.shard)
	}
	h.leads, h.View = t, view
	h.Now, h.Locked = w.role.ShardNow(), w.applied.Locks().LockedKeys()
	w.RaiseScanTime(h.Now)
	h.begun <- err
	if err != nil {
		return
	}
	select {
	case <-h.done:
	case <-late.C:
	case <-t.Done():
	}
}

// Drop ends the hold and gives its view up. Nobody reads it any more.
func (h *Hold) Drop() {
	h.release()
	_ = h.View.Close() // never fails: it only counts references
}

// Confirm lets the writes go on, and says whether the view had everything that was acknowledged
// before the call: by this leader, which had committed nothing since, no split either, and by any
// other, since a majority had not elected one.
func (h *Hold) Confirm(ctx context.Context) error {
	w := h.writer
	committed := w.role.Raft().CommitIndex()
	h.release()
	if committed != h.View.Applied().Index {
		return kverr.New(kverr.Unavailable, "shard %d: the shard was written to or split before all shards had paused writes", w.shard)
	}
	if _, err := w.reads.Await(ctx, replica.ReadSpec{Level: replica.Linearizable}); err != nil {
		return err
	}
	if w.role.Leadership() != h.leads {
		return w.role.NotServing()
	}
	return nil
}
