package logstore

import (
	"errors"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/dbevents"
)

// Stopped reads the logs of a node that does not run, and changes nothing.
type Stopped struct{ db *DB }

// OpenStopped opens the database in dir, and checks it as Open does.
func OpenStopped(fs vfs.FS, dir string, logger pebble.Logger) (*Stopped, error) {
	d := newDB(Options{FS: fs, Dir: dir, Events: new(dbevents.Counter), Logger: slog.New(slog.DiscardHandler)})
	s := &Stopped{d}
	if err := s.load(logger); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Stopped) load(logger pebble.Logger) error {
	d := s.db
	marks, found, err := readHighWater(d.opts.FS, d.opts.Dir)
	if err != nil {
		return err
	}
	if marks.migrated {
		_, err := d.loadSegments(marks)
		return err
	}
	if _, err := d.loadPebble(logger, found); err != nil {
		return err
	}
	if d.pebble == nil {
		return corrupt(d.opts.Dir, &CorruptError{Detail: "its high-water mark is missing"})
	}
	return d.checkHighWater(marks)
}

// Close closes the database.
func (s *Stopped) Close() error { return s.db.closeStores() }

// Info describes a group's log.
func (s *Stopped) Info(group uint64) Info { return s.db.Info(group) }

// Log returns a group's log.
func (s *Stopped) Log(group uint64) StoppedLog { return StoppedLog{s.db.Group(group)} }

// StoppedLog is one log of a Stopped database.
type StoppedLog struct{ group *Group }

// FirstIndex is like Group.FirstIndex.
func (l StoppedLog) FirstIndex() (uint64, error) { return l.group.FirstIndex() }

// LastIndex is like Group.LastIndex.
func (l StoppedLog) LastIndex() (uint64, error) { return l.group.LastIndex() }

// GetLog reads an entry after the first index. Unlike Group.GetLog, it returns every error.
func (l StoppedLog) GetLog(index uint64, out *raft.Log) (err error) {
	*out, err = l.group.readEntry(index)
	return err
}
