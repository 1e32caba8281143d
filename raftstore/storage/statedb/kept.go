package statedb

import (
	"errors"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// This file has snapshots that outlast an excise. Pebble's own lose the excised keys, but an open iterator
// and its clones do not. An iterator pins memtables and whole tables, so a snapshot becomes one only when
// its keys are about to be excised.

// closeDelay is how long a closed snapshot may stay open in Pebble. Closing the oldest one runs the
// compaction picker, which waits for the manifest. While one lingers, closing the newer ones is cheap.
const closeDelay = 100 * time.Millisecond

// ErrSnapshotDropped is the error of a KeptSnapshot after DropExcisedSnapshots.
var ErrSnapshotDropped = errors.New("the snapshot was dropped")

// KeptSnapshot is one moment of the database. It is safe for concurrent use, until Close.
type KeptSnapshot struct {
	db    *DB
	reads func(from, to []byte) bool

	mu       sync.Mutex       // after keptSnapshots.mu
	snapshot *pebble.Snapshot // until an excise
	iterator *pebble.Iterator // from then on
}

// keptSnapshots are those of a database.
type keptSnapshots struct {
	mu   sync.Mutex
	open map[*KeptSnapshot]struct{}

	lingering struct {
		sync.Mutex
		snapshot *pebble.Snapshot
		timer    *time.Timer
	}
}

// KeepSnapshot returns a snapshot that outlasts the later excises of all spans for which reads reports
// true. The caller must find out by itself whether one of them is running now.
func (db *DB) KeepSnapshot(reads func(from, to []byte) bool) *KeptSnapshot {
	db.kept.mu.Lock()
	defer db.kept.mu.Unlock()
	if db.kept.open == nil {
		db.kept.open = make(map[*KeptSnapshot]struct{})
	}
	k := &KeptSnapshot{db: db, reads: reads, snapshot: db.NewSnapshot()}
	db.kept.open[k] = struct{}{}
	return k
}

// NewIter returns an iterator without bounds, which may outlive the snapshot.
func (k *KeptSnapshot) NewIter() (*pebble.Iterator, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.snapshot != nil:
		return k.snapshot.NewIter(nil)
	case k.iterator != nil:
		return k.iterator.Clone(pebble.CloneOptions{})
	}
	return nil, ErrSnapshotDropped
}

// Close must be called once.
func (k *KeptSnapshot) Close() {
	k.db.kept.mu.Lock()
	delete(k.db.kept.open, k)
	k.db.kept.mu.Unlock()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.closeSnapshot()
	k.closeIterator()
}

func (k *KeptSnapshot) closeSnapshot() {
	if k.snapshot != nil && !k.db.kept.linger(k.snapshot) {
		_ = k.snapshot.Close() // never fails
	}
	k.snapshot = nil
}

func (k *KeptSnapshot) closeIterator() {
	if k.iterator != nil {
		_ = k.iterator.Close() // it has never read anything
	}
	k.iterator = nil
}

// beforeExcise turns the snapshots of a span into iterators. No excise may be running.
func (s *keptSnapshots) beforeExcise(from, to []byte) {
	s.each(func(k *KeptSnapshot) {
		if k.snapshot != nil && k.reads(from, to) {
			k.iterator, _ = k.snapshot.NewIter(nil) // without one, the snapshot counts as dropped
			k.closeSnapshot()
		}
	})
}

// DropExcisedSnapshots frees the memtables that kept snapshots pin because they have outlasted an excise.
func (db *DB) DropExcisedSnapshots() { db.kept.each((*KeptSnapshot).closeIterator) }

func (s *keptSnapshots) each(fn func(*KeptSnapshot)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.open {
		k.mu.Lock()
		fn(k)
		k.mu.Unlock()
	}
}

// linger takes over a snapshot that is no longer needed, unless another one lingers.
func (s *keptSnapshots) linger(snapshot *pebble.Snapshot) bool {
	l := &s.lingering
	if !l.TryLock() { // the last one may be waiting for the manifest
		return false
	}
	defer l.Unlock()
	if l.snapshot != nil {
		return false
	}
	l.snapshot, l.timer = snapshot, time.AfterFunc(closeDelay, s.settle)
	return true
}

func (s *keptSnapshots) settle() {
	l := &s.lingering
	l.Lock()
	defer l.Unlock()
	if l.snapshot != nil {
		l.timer.Stop()
		_ = l.snapshot.Close() // never fails
		l.snapshot = nil
	}
}

// SettleSnapshots returns once no closed KeptSnapshot keeps a compaction from dropping old values.
func (db *DB) SettleSnapshots() { db.kept.settle() }
