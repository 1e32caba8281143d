package leasetimers

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
)

// This file has the reads and writes of the local replica. None of them is ever forwarded (LT2).

// stepTimeout bounds one read or write.
const stepTimeout = 2 * time.Second

var (
	errMoved   = kverr.New(kverr.WrongShard, "the namespace is not in this shard; try again")
	errDeposed = kverr.New(kverr.NotLeader, "this node does not lead the namespace's shard; try again")
)

// outcome is what a read or a write has brought.
type outcome struct {
	mvcc.Response
	version uint64 // the shard's
	err     error
}

func await(ctx context.Context, done <-chan outcome) outcome {
	select {
	case o := <-done:
		return o
	case <-ctx.Done():
		return outcome{err: kverr.New(kverr.Deadline, "waiting for the timers of leases: %w", ctx.Err())}
	}
}

// read takes a round with a quorum if it is linearizable, because the leader lease does not prove a
// leadership (LL6).
func (s *shard) read(ctx context.Context, t *table, level replica.ReadLevel, r mvcc.Request) outcome {
	done := make(chan outcome, 1)
	s.group.Get(&replica.Read{
		ReadSpec: replica.ReadSpec{Level: level}, Deadline: time.Now().Add(stepTimeout),
		Keys: [][]byte{t.key}, Commands: [][]byte{collection.NamespaceCommand(r).Encode()},
		Done: func(values []replica.Value, version uint64, err error) {
			o := outcome{version: version, err: err}
			if err == nil {
				o.Response, o.err = responseOf(&values[0])
			}
			done <- o
		},
	})
	return await(ctx, done)
}

func responseOf(v *replica.Value) (mvcc.Response, error) {
	switch {
	case v.WrongShard:
		return mvcc.Response{}, errMoved
	case v.Incomplete:
		return mvcc.Response{}, mvcc.ErrUnready
	case v.Verdict == state.WrongType:
		return mvcc.Response{}, mvcc.ErrNoNamespace
	case v.Verdict != state.Applied:
		return mvcc.Response{}, kverr.New(v.Verdict.Kind(), "reading a namespace: %v", v.Verdict)
	}
	return collection.NamespaceResponse(v.Data)
}

// write proposes requests while the table is in force, and returns the outcome of the first.
func (s *shard) write(ctx context.Context, t *table, requests ...mvcc.Request) outcome {
	ops := make([]state.Op, len(requests))
	for i, r := range requests {
		ops[i] = state.Op{Kind: state.OpCollection, Key: t.key, Value: collection.NamespaceCommand(r).Encode()}
	}
	done := make(chan outcome, 1)
	s.group.Propose(&replica.Write{
		Ops: ops, Deadline: time.Now().Add(stepTimeout),
		Check: func() error {
			s.timers.mu.Lock()
			defer s.timers.mu.Unlock()
			if !s.holds(t) { // LT2
				return errDeposed
			}
			return nil
		},
		Done: func(results []state.Result, _ uint64, err error) {
			o := outcome{err: err}
			if err == nil {
				o.Response, o.err = resultOf(&results[0])
			}
			done <- o
		},
	})
	return await(ctx, done)
}

func resultOf(r *state.Result) (mvcc.Response, error) {
	if r.Verdict != state.Applied || r.Detail == nil {
		return mvcc.Response{}, kverr.New(kverr.Unavailable, "writing a namespace: %v", r.Verdict)
	}
	return collection.NamespaceResponse(r.Detail.Reply)
}

// confirm asks a quorum whether this replica still leads, and brings the table up to date. Without an error,
// the namespace serves clients, or is Deleting.
func (s *shard) confirm(ctx context.Context, t *table) error {
	o := outcome{err: s.timers.o.NotPrimary()}
	if o.err == nil {
		o = s.read(ctx, t, replica.Linearizable, &mvcc.Status{})
	}
	if ctx.Err() != nil && o.err != nil { // a caller that gives up is no outage
		return o.err
	}
	s.timers.mu.Lock()
	defer s.timers.mu.Unlock()
	now := s.timers.now()
	switch {
	case o.err == nil && !s.holds(t):
		return errDeposed
	case o.err != nil:
		gone := errors.Is(o.err, errMoved) || errors.Is(o.err, mvcc.ErrNoNamespace)
		if gone && t.version <= o.version {
			s.drop(t)
		}
		t.interrupted = t.interrupted || !gone // what kept the quorum away may have kept renewals away too
		return o.err
	}
	t.setState(*o.State, o.version)
	t.term = max(t.term, o.Term)
	switch {
	case t.state.Copied:
		return mvcc.ErrUnready
	case t.state.Importing:
		return mvcc.ErrImporting
	case t.interrupted:
		t.restart(now)
	}
	return nil
}

// findNamespaces returns the stored keys of all namespaces in the shard. It takes one seek for each slot.
func (s *shard) findNamespaces(ctx context.Context) (keys [][]byte, _ error) {
	if err := s.group.Reads().AwaitLeadership(ctx); err != nil { // so that the view has the latest slots
		return nil, err
	}
	view, err := s.group.BriefView(ctx)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	prefix := database.Namespaces.Prefix(nil)
	spec := scan.Spec{Shard: view.Record.Shard, Slots: view.Record.Arc, From: []byte(prefix), To: []byte(prefix + "\xff"), KeysOnly: true}
	var pages *scan.Scan
	for page := (scan.Page{}); !page.Done && err == nil; {
		err = view.Use(func(at scan.Cursor) (err error) {
			if pages == nil {
				pages = scan.New(spec, at)
			}
			page, err = pages.Page(scan.Bounds{Items: 1024, Bytes: 1 << 20, Steps: 1024})
			return errors.Join(err, ctx.Err())
		})
		for i := range page.Items {
			keys = append(keys, page.Items[i].Key)
		}
	}
	return keys, err
}
