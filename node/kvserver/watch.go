package kvserver

import (
	"bytes"
	"context"
	"errors"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// watchBytes is about what a frame holds; one version's changes may pass it.
	watchBytes = 256 << 10
	// progressEvery is how often a watch without changes sends its progress.
	progressEvery = time.Second
	// maxUnconfirmed is for how long the replica may not know whether it is cut off
	// before its watches end, so that clients look for another one (P6).
	maxUnconfirmed = 3 * time.Second
)

// Watch implements kvv1.KVServer.
func (s *Server) Watch(r *kvv1.WatchRequest, rpc kvv1.KV_WatchServer) error {
	return s.serveStream(rpc.Context(), watchStream, s.limits.MaxWatches, func(call *serverStream) error {
		err := call.watch(r, rpc.Send)
		shard, slot := shardmap.ShardID(r.GetShard()), shardmap.Slot(min(r.GetSlots().GetFrom(), shardmap.Slots-1))
		if a, is := s.redirectAnswer(err, shard, slot); is {
			return call.guardSend(func() error {
				return rpc.Send(&kvv1.WatchFrame{Error: a.Error, Record: a.Record, Leader: a.Leader})
			})
		}
		if kverr.KindOf(err) == kverr.Compacted {
			s.counters.watchesCompacted.Add(1)
		}
		return err
	})
}

// watch is one Watch call under way.
type watch struct {
	stream *serverStream
	send   func(*kvv1.WatchFrame) error
	group  Group
	from   Watch
	slots  shardmap.Arc
	all    bool // slots are the whole arc
	span   scan.Spec
	keys   bool // without values

	sent             time.Time    // the last frame
	confirmation     <-chan error // whether the replica is cut off; nil while nobody asks
	askedAt          time.Time
	unconfirmedSince time.Time // since when it is not known; zero while it is
}

func (call *serverStream) watch(r *kvv1.WatchRequest, send func(*kvv1.WatchFrame) error) error {
	w := &watch{stream: call, send: send, keys: r.GetKeysOnly()}
	if err := w.open(r); err != nil {
		return err
	}
	// A watch of all data feeds a backup or a mirror, for which a gap means copying everything again.
	// Narrower watches must not use up the reserve.
	if len(w.span.From) == 0 && len(w.span.To) == 0 && !w.keys {
		defer w.from.Retain()()
	}
	if err := w.sendFrame(nil, 0, w.from.UpTo()); err != nil {
		return err
	}
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for mark := false; ; {
		ready := w.from.Ready() // before looking, so that nothing is missed
		parts, err := w.from.Take(watchBytes)
		if kverr.KindOf(err) == kverr.WrongShard {
			// The shard was split or merged. Who goes on elsewhere begins from here.
			return errors.Join(w.sendFrame(nil, 0, w.from.UpTo()), err)
		}
		if err != nil {
			return err
		}
		if len(parts) > 0 {
			if err := w.sendChanges(parts); err != nil {
				return err
			}
			if err := call.ctx.Err(); err != nil {
				return watchAbandoned(err)
			}
			if time.Since(w.sent) < progressEvery {
				continue
			}
			// The changes are not of the watched keys. They show that the replica goes
			// on, and the client, which sees none of them, has to be told.
			if err := checkSlots(w.from.Record(), w.slots); err != nil {
				return err
			}
			mark = true
		}
		if mark {
			mark = false
			if err := w.sendFrame(nil, 0, w.from.UpTo()); err != nil {
				return err
			}
			if len(parts) > 0 {
				continue
			}
		}
		select {
		case <-ready:
		case <-tick.C:
			if err := checkSlots(w.from.Record(), w.slots); err != nil {
				return err
			}
			if w.confirmation == nil && time.Since(w.sent) >= progressEvery {
				w.askedAt, w.confirmation = time.Now(), w.from.Confirm(progressEvery, maxUnconfirmed)
			}
		case err := <-w.confirmation:
			w.confirmation = nil
			if mark, err = w.confirmed(err); err != nil {
				return err
			}
		case <-call.ctx.Done():
			return watchAbandoned(call.ctx.Err())
		}
	}
}

func watchAbandoned(err error) error {
	return kverr.New(kverr.Deadline, "the watch was canceled or timed out: %w", err)
}

func (w *watch) open(r *kvv1.WatchRequest) (err error) {
	s := w.stream.server
	if w.slots, err = slotsOf(r.GetSlots()); err != nil {
		return err
	}
	w.span = scan.Spec{Shard: shardmap.ShardID(r.GetShard()), Slots: w.slots, From: r.GetFrom(), To: r.GetTo()}
	if err = w.span.Validate(); err != nil {
		return err
	}
	if err = s.authorizeRange(w.stream.ctx, VerbWatch, w.span.From, w.span.To); err != nil {
		return err
	}
	if w.group, err = s.localGroup(w.span.Shard, w.slots.From); err != nil {
		return err
	}
	if err = checkSlots(w.group.Record(), w.slots); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(w.stream.ctx, DefaultTimeLeft)
	defer cancel()
	if w.from, err = w.group.Watch(ctx, r.GetAfterVersion(), r.GetFromNow()); err != nil {
		return err
	}
	w.all = w.from.Record().Arc == w.slots
	return checkSlots(w.from.Record(), w.slots) // a split or merge may have come between
}

// confirmed takes the result of a ReadIndex round, which says whether the replica is cut
// off. Only a replica that is not may send its progress.
func (w *watch) confirmed(err error) (mark bool, _ error) {
	if err == nil {
		w.unconfirmedSince = time.Time{}
		return true, nil
	}
	if w.unconfirmedSince.IsZero() {
		w.unconfirmedSince = w.askedAt
	}
	if time.Since(w.unconfirmedSince) < maxUnconfirmed {
		return false, nil // the next tick asks again: there may be an election
	}
	w.stream.server.counters.watchesCutOff.Add(1)
	return false, &kverr.Error{Kind: kverr.Unavailable, Shard: uint64(w.span.Shard), Node: string(w.stream.server.opts.Self), Err: err,
		Message: "this replica cannot confirm that it is in contact with its shard's leader; watch another replica: " + err.Error()}
}

// wants reports whether a change is one that was asked for.
func (w *watch) wants(c *state.Change) bool {
	return bytes.Compare(c.Key, w.span.From) >= 0 && (len(w.span.To) == 0 || bytes.Compare(c.Key, w.span.To) < 0) &&
		(w.all || w.slots.Contains(state.SlotFor(w.span.Shard, c.Key)))
}

// sendChanges sends the watched changes of some entries, in frames that end between
// versions.
func (w *watch) sendChanges(parts [][]state.Change) error {
	var sets []*kvv1.ChangeSet
	size := 0
	var last *kvv1.ChangeSet
	for _, changes := range parts {
		for i := range changes {
			c := &changes[i]
			if !w.wants(c) {
				continue
			}
			if last == nil || last.Version != c.Version {
				if size >= watchBytes { // what is there is whole: a version's changes come together
					if err := w.sendFrame(sets, size, last.Version); err != nil {
						return err
					}
					sets, size = nil, 0
				}
				last = &kvv1.ChangeSet{Version: c.Version}
				if c.Txn != nil {
					last.TxnId, last.TxnSlots = c.Txn.Attempt[:], uint32(c.Txn.Slots)
				}
				sets = append(sets, last)
			}
			m := &kvv1.Change{Kind: kvv1.ChangeKind(c.Kind), Key: c.Key, ExpiresUs: c.Expires, Ephemeral: c.Ephemeral}
			if !w.keys {
				m.Value = c.Value
			}
			last.Changes = append(last.Changes, m)
			size += changeOverhead + len(m.Key) + len(m.Value)
		}
	}
	if len(sets) == 0 {
		return nil
	}
	return w.sendFrame(sets, size, w.from.UpTo())
}

const changeOverhead = 128

// sendFrame sends one frame, if the caller may still see it. Without changes there is one each second.
func (w *watch) sendFrame(sets []*kvv1.ChangeSet, size int, progress uint64) error {
	if err := w.stream.server.authorizeRange(w.stream.ctx, VerbWatch, w.span.From, w.span.To); err != nil { // it may be gone by now
		return err
	}
	if err := w.stream.setMemory(size); err != nil {
		return err
	}
	if err := w.stream.guardSend(func() error { return w.send(&kvv1.WatchFrame{Sets: sets, Progress: progress}) }); err != nil {
		return err
	}
	_ = w.stream.setMemory(0) // less is never refused
	w.sent = time.Now()
	for _, set := range sets {
		w.stream.server.counters.watchChanges.Add(uint64(len(set.Changes)))
	}
	w.stream.server.counters.watchBytes.Add(uint64(size))
	return nil
}
