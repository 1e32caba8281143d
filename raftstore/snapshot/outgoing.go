package snapshot

import (
	"context"
	"io"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Outgoing is a snapshot that Raft has asked for. It has no state of its own: the transport chooses
// a view for each attempt, here or on another node, and has it adopted. It belongs to the goroutine
// in which Raft sends it.
type Outgoing struct {
	store   *Store
	meta    *raft.SnapshotMeta // Raft has it too
	durable uint64             // the index that was listed
}

var _ io.ReadCloser = (*Outgoing)(nil)

// OpenView opens or finds a view of the local replica.
func (o *Outgoing) OpenView(ctx context.Context, r *peerv1.ViewRequest) (View, error) {
	v, err := o.store.opts.Open(ctx, r)
	if r.GetView() != "" { // it is no failure if that is gone
		return v, err
	}
	if err != nil {
		return nil, o.store.failed(o.meta.ID, err)
	}
	if index := v.Offer().GetLastIndex(); index < o.durable {
		v.Release(false)
		return nil, o.store.failed(o.meta.ID, kverr.New(kverr.Internal,
			"shard %d: the state is at index %d, below its own durable %d", o.store.opts.Group, index, o.durable))
	}
	return v, nil
}

// Adopt makes a view the snapshot that Raft believes it sends, and pins the log after it until end
// is called. The error is Conflict unless the log has the view's last entry (SN7).
func (o *Outgoing) Adopt(follower raft.ServerID, view *peerv1.SnapshotOffer) (end func(installed, resumable bool), err error) {
	s, index, term := o.store, view.GetLastIndex(), view.GetLastTerm()
	conf, err := decodeConfiguration(view.GetConfiguration())
	if err != nil {
		return nil, err
	}
	unpin := s.opts.Pin(index+1, follower) // first, or the entry could be truncated after the check
	if !s.opts.HasEntry(index, term) {
		unpin(false)
		return nil, kverr.New(kverr.Conflict, "shard %d: the leader's log does not have entry %d of term %d, at which the snapshot ends",
			s.opts.Group, index, term)
	}
	s.linger(follower, nil)
	// Raft reads the index again after the transfer, and continues from there.
	*o.meta = raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: o.meta.ID, Index: index, Term: term,
		Configuration: conf, ConfigurationIndex: view.GetConfigurationIndex(), Size: int64(min(view.GetEstimatedBytes(), math.MaxInt64)),
	}
	return func(installed, resumable bool) {
		if installed || !resumable {
			unpin(installed)
			return
		}
		expire := sync.OnceFunc(func() { unpin(false) })
		timer := time.AfterFunc(Grace, expire)
		s.linger(follower, func() { timer.Stop(); expire() })
	}, nil
}

// linger ends the pin that an interrupted transfer to a follower has left, and notes the next one.
func (s *Store) linger(follower raft.ServerID, unpin func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier := s.mu.lingering[follower]; earlier != nil {
		earlier()
		delete(s.mu.lingering, follower)
	}
	if unpin != nil {
		s.mu.lingering[follower] = unpin
	}
}

// Read implements io.Reader by failing: a snapshot is streamed as files, and whoever
// reads it as bytes would send something that nobody can install.
func (o *Outgoing) Read([]byte) (int, error) {
	return 0, kverr.New(kverr.Internal, "shard %d: a snapshot was read as bytes: it can only be streamed", o.store.opts.Group)
}

// Close implements io.Closer. There is nothing to release.
func (o *Outgoing) Close() error { return nil }
