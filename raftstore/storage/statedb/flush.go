package statedb

import (
	"context"
	"fmt"
	"sync"

	"github.com/ringfort/ringfort/internal/kverr"
)

// flushes are those that somebody asked for.
type flushes struct {
	begun sync.WaitGroup
	turn  chan struct{} // capacity 1: Pebble is at one

	mu   sync.Mutex
	next *flushCall // waits for its turn; nil when none does
}

// flushCall is a flush that somebody waits for.
type flushCall struct {
	ended chan struct{}
	err   error // readable after ended
}

// FlushUntil makes all durable that was written until now. What is not flushed is
// replayed from the Raft log at the next start. It gives up when ctx ends, end is closed
// or the owner fails.
func (db *DB) FlushUntil(ctx context.Context, end <-chan struct{}) error {
	if isClosed(db.opts.Failed) {
		return kverr.New(kverr.Internal, "raftstore: the store has failed; the next start replays the Raft log")
	}
	call := db.requestFlush()
	select {
	case <-call.ended:
		if call.err != nil {
			return fmt.Errorf("raftstore: flush state: %w", call.err)
		}
		return nil
	case <-db.opts.Failed:
		return kverr.New(kverr.Internal, "raftstore: the state could not be flushed; the next start replays the Raft log")
	case <-ctx.Done():
		return fmt.Errorf("raftstore: the state was not flushed in time; the next start replays the Raft log: %w", ctx.Err())
	case <-end:
		return kverr.New(kverr.Closed, "raftstore: the store stopped before the state was flushed; the next start replays the Raft log")
	}
}

// requestFlush has Pebble begin a flush, of all that was written until now, on a
// goroutine of its own. Pebble begins none during a write stall and holds its commit lock
// until it can: for as long as the disk is full. Whoever asked would wait beyond its
// time, and with whatever it holds; raft's main loop asks too. However many ask, Pebble is at
// one flush, and one waits for its turn, which all who come meanwhile share: each begins a
// memtable, and some of them that wait for the disk are a write stall.
func (db *DB) requestFlush() *flushCall {
	f := &db.flushes
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.next == nil {
		call := &flushCall{ended: make(chan struct{})}
		f.next = call
		f.begun.Go(func() { db.beginFlush(call) })
	}
	return f.next
}

func (db *DB) beginFlush(call *flushCall) {
	f := &db.flushes
	f.turn <- struct{}{}
	defer func() { <-f.turn }()
	f.mu.Lock()
	f.next = nil // who comes from here on may have written what this flush has not
	f.mu.Unlock()
	flushed, err := db.asyncFlush()
	if err == nil {
		select {
		case <-flushed:
		case <-db.opts.Failed: // whoever waits hears of it too
			return
		case <-db.life.Done():
			return
		}
	}
	call.err = err
	close(call.ended)
}

// asyncFlush is Pebble's, but fails after Close, where Pebble would panic.
func (db *DB) asyncFlush() (<-chan struct{}, error) {
	db.closing.RLock()
	defer db.closing.RUnlock()
	if db.closed {
		return nil, kverr.New(kverr.Closed, "the state database is closed")
	}
	return db.AsyncFlush()
}
