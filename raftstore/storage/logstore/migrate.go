package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// The sweeper moves the logs from Pebble to segments while the groups keep running (LS4), because all
// nodes learn of the new cluster version at the same moment.
//
//  1. The writer copies the records, and from then on writes each batch to both stores.
//  2. It copies the older entries, a few between two batches.
//  3. It checks that both stores have the same, syncs the segments and writes the high-water mark.
//
// A start goes by that mark, and deletes the other store.

const (
	// migrationStepBytes is how much the writer copies at once, while the groups wait.
	migrationStepBytes = 1 << 20
	// migrationRetry is the pause after an attempt for which the disk had no room. It doubles after each
	// attempt that had begun to copy, because a quota shows only when it is used up.
	migrationRetry    = 30 * time.Second
	maxMigrationRetry = 6 * time.Hour
)

var errNoRoom = errors.New("the disk has no room for a copy of the logs")

type migration struct {
	allowed   chan struct{} // capacity 1: the cluster version allows segments
	tried     chan struct{} // closed by attempted
	attempted func()
	pause     time.Duration // sweeper only: before the next attempt, or 0 before the first
}

func newMigration() migration {
	tried := make(chan struct{})
	return migration{allowed: make(chan struct{}, 1), tried: tried, attempted: sync.OnceFunc(func() { close(tried) })}
}

// migrateIfAllowed begins the migration. A new node waits for it, so that it writes no entry twice.
func (d *DB) migrateIfAllowed() {
	if !feature.LogSegments.EnabledAt(d.Level()) {
		return
	}
	wake.Up(d.migration.allowed)
	if len(d.Groups()) > 0 {
		return
	}
	select {
	case <-d.migration.tried:
	case <-d.dead:
	case <-d.released:
	}
}

// tryMigration returns when to try again if the disk has no room.
func (d *DB) tryMigration() (retry <-chan time.Time, err error) {
	defer d.migration.attempted()
	began, bytes := time.Now(), d.Stats().LogBytes
	err = d.migrate(uint64(bytes))
	switch {
	case errors.Is(err, errNoRoom):
		if m := &d.migration; m.pause == 0 || d.segments != nil {
			m.pause = min(max(2*m.pause, migrationRetry), maxMigrationRetry)
			d.opts.Logger.Warn("the Raft logs stay in their old format for now", "reason", err, "bytes", bytes, "next_attempt_in", m.pause)
		}
		return time.After(d.migration.pause), d.abandonMigration()
	case err == nil && bytes > 0:
		d.opts.Logger.Info("moved the Raft logs to segment files", "bytes", bytes, "duration", time.Since(began))
	}
	return nil, err
}

func (d *DB) migrate(bytes uint64) error {
	if !d.opts.Room(bytes) {
		return errNoRoom
	}
	log, err := segments.Create(d.segmentOptions())
	if diskspace.OutOfResources(err) {
		return fmt.Errorf("%w: %w", errNoRoom, err)
	}
	if err != nil {
		return fmt.Errorf("logstore: begin the migration: %w", err)
	}
	var older segments.Contents
	err = d.asWriter(func() (err error) {
		d.mu.Lock()
		d.segments = log
		d.mu.Unlock()
		older, err = d.copyRecords()
		return err
	})
	if err != nil {
		return d.closeUnlessAdopted(log, err)
	}
	for _, group := range slices.Sorted(maps.Keys(older.Groups)) {
		if err := d.copyLog(group, older.Groups[group]); err != nil {
			return err
		}
	}
	old := d.pebble
	err = d.asWriter(d.switchToSegments)
	if d.pebble != nil {
		return err
	}
	d.pebbleReaders.Wait()
	if err := old.Close(); err != nil {
		return fmt.Errorf("logstore: close the old database: %w", err)
	}
	return d.removeStore(databaseName)
}

// closeUnlessAdopted closes segments that Close does not know of.
func (d *DB) closeUnlessAdopted(log *segments.Log, cause error) error {
	if d.segments == log {
		return cause
	}
	return errors.Join(cause, log.Close())
}

// asWriter runs a step between two batches. An error of the step ends the migration and the database.
func (d *DB) asWriter(step func() error) (err error) {
	d.writer.inTurn(func() bool {
		select {
		case <-d.dead:
			err = errUnanswered
		case <-d.stop:
			err = errUnanswered
		default:
			d.pendingSince.Store(int64(time.Since(d.start)) + 1) // a disk that hangs now holds up all groups (D1)
			defer d.pendingSince.Store(0)
			if err = step(); err != nil {
				// The next batch must not find the stores in between two states.
				d.fail(fmt.Errorf("logstore: move the logs to segments: %w", err))
			}
		}
		return true
	})
	return err
}

// copyRecords also returns which entries remain to be copied.
func (d *DB) copyRecords() (segments.Contents, error) {
	c, err := pebbleContents(d.pebble)
	if err != nil {
		return c, err
	}
	var changes []segments.Change
	for _, key := range slices.Sorted(maps.Keys(c.Records)) {
		changes = append(changes, segments.Change{Kind: segments.SetRecord, Head: []byte(key), Body: c.Records[key]})
	}
	return c, d.segments.Write(changes)
}

func (d *DB) copyLog(group uint64, span segments.Span) error {
	for next := span.First; next <= span.Last; {
		if !d.opts.Room(migrationStepBytes) {
			return errNoRoom
		}
		err := d.asWriter(func() (err error) {
			next, err = d.copyEntries(group, next, span.Last)
			return err
		})
		if err != nil {
			return err
		}
		if err := d.segments.Sync(); err != nil {
			return fmt.Errorf("logstore: move the logs to segments: %w", err)
		}
	}
	return nil
}

// copyEntries copies some of the entries that the group has now from first to last, and returns where
// to continue. Those that were replaced since the migration began are in both stores already, but
// another copy does no harm.
func (d *DB) copyEntries(group, first, last uint64) (next uint64, err error) {
	g := d.find(group)
	if g == nil {
		return last + 1, nil
	}
	s := &g.state
	next = max(first, s.boundary)
	if next == s.boundary && !s.boundaryStored {
		next++
	}
	var changes []segments.Change
	for size := 0; size < min(migrationStepBytes, d.opts.SegmentBytes) && next <= min(last, s.last); next++ {
		c, err := readPebble(d.pebble, group, next)
		if err != nil {
			return 0, fmt.Errorf("read entry %d of group %d: %w", next, group, err)
		}
		changes = append(changes, c)
		size += entryKeyLen + len(c.Head)
	}
	if next > s.last {
		next = last + 1
	}
	return next, d.segments.Write(changes)
}

func (d *DB) switchToSegments() error {
	want, err := pebbleContents(d.pebble)
	if err != nil {
		return err
	}
	got := d.segments.Contents()
	sameEntries := func(a, b segments.Span) bool { return a.First == b.First && a.Last == b.Last && a.Entries == b.Entries }
	if !maps.EqualFunc(got.Records, want.Records, bytes.Equal) || !maps.EqualFunc(got.Groups, want.Groups, sameEntries) {
		return errors.New("the copy differs from the original, which is unchanged")
	}
	if err := d.segments.Sync(); err != nil {
		return err
	}
	d.highWater.noteMigrated()
	if err := d.highWater.write(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pebble = nil
	return nil
}

// abandonMigration frees what an attempt has copied.
func (d *DB) abandonMigration() error {
	log := d.segments
	if log == nil {
		return d.removeStore(segmentsName)
	}
	err := d.asWriter(func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.segments = nil
		return nil
	})
	if err != nil {
		return err
	}
	return errors.Join(log.Close(), d.removeStore(segmentsName))
}

// removeUnfinishedMigration is for a start whose high-water mark does not name the segments.
func (d *DB) removeUnfinishedMigration() error {
	_, err := d.opts.FS.Stat(d.path(segmentsName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("logstore: %w", err)
	}
	// A migration begins only after Pebble has the cluster version, so these are the real logs.
	if !feature.LogSegments.EnabledAt(d.Level()) {
		return corrupt(d.opts.Dir, &CorruptError{Detail: "it has segments, but their high-water mark is missing or outdated"})
	}
	return d.removeStore(segmentsName)
}

func (d *DB) removeStore(name string) error {
	if err := d.opts.FS.RemoveAll(d.path(name)); err != nil {
		return fmt.Errorf("logstore: delete the unused copy of the logs: %w", err)
	}
	return nil
}
