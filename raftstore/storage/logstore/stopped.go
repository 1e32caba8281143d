package logstore

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// Stopped reads the logs of a node that does not run, and changes nothing.
type Stopped struct{ db *DB }

// OpenStopped opens the database in dir, and checks it as Open does.
func OpenStopped(fs vfs.FS, dir string, logger pebble.Logger) (*Stopped, error) {
	d := &DB{opts: Options{FS: fs, Dir: dir}, cache: newCache(0), members: newMembers(), retiredLogs: make(map[uint64]bool)}
	d.mu.groups = make(map[uint64]*Group)
	path := fs.PathJoin(dir, databaseName)
	var err error
	d.pebble, err = pebble.Open(path, &pebble.Options{
		FS: fs, ReadOnly: true, Logger: logger,
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}}, // the read returns the error
	})
	if err != nil {
		return nil, fmt.Errorf("logstore: open %s: %w", path, err)
	}
	s := &Stopped{d}
	if err := s.load(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Stopped) load() error {
	if err := s.db.checkFormat(); err != nil {
		return err
	}
	if err := s.db.load(); err != nil {
		return err
	}
	marks, _, err := readHighWater(s.db.opts.FS, s.db.opts.Dir)
	if err != nil {
		return err
	}
	return s.db.checkHighWater(marks)
}

// Close closes the database.
func (s *Stopped) Close() error { return s.db.pebble.Close() }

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
